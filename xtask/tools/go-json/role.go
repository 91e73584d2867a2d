package main

import (
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// The structs in this file have the field order and the omitempty options of upstream's types, and
// the names of those in crates/api. They lack the fields that upstream clears before it hashes a
// role. Upstream added placementPolicy after v1.0.0.

type Role struct {
	Name     string            `json:"name"`
	Metadata metav1.ObjectMeta `json:"metadata,omitempty"`
	Spec     RoleSpec          `json:"spec,omitempty"`
}

type RoleSpec struct {
	LeaderWorkerTemplate LeaderWorkerTemplate `json:"leaderWorkerTemplate"`
	RolloutStrategy      RolloutStrategy      `json:"rolloutStrategy,omitempty"`
	StartupPolicy        string               `json:"startupPolicy"`
	NetworkConfig        *NetworkConfig       `json:"networkConfig,omitempty"`
	PlacementPolicy      *GroupPlacement      `json:"placementPolicy,omitempty"`
	Scheduling           *Scheduling          `json:"scheduling,omitempty"`
	GroupIdentity        string               `json:"groupIdentity,omitempty"`
	PodTerminationPolicy string               `json:"podTerminationPolicy,omitempty"`
}

type LeaderWorkerTemplate struct {
	LeaderTemplate                       *corev1.PodTemplateSpec                                 `json:"leaderTemplate,omitempty"`
	WorkerTemplate                       corev1.PodTemplateSpec                                  `json:"workerTemplate"`
	Size                                 *int32                                                  `json:"size,omitempty"`
	RestartPolicy                        string                                                  `json:"restartPolicy,omitempty"`
	MaxGroupRestarts                     *int32                                                  `json:"maxGroupRestarts,omitempty"`
	RestartBackoff                       *RestartBackoff                                         `json:"restartBackoff,omitempty"`
	SubGroupPolicy                       *SubGroupPolicy                                         `json:"subGroupPolicy,omitempty"`
	VolumeClaimTemplates                 []corev1.PersistentVolumeClaim                          `json:"volumeClaimTemplates,omitempty"`
	PersistentVolumeClaimRetentionPolicy *appsv1.StatefulSetPersistentVolumeClaimRetentionPolicy `json:"persistentVolumeClaimRetentionPolicy,omitempty"`
}

type RestartBackoff struct {
	BaseSeconds *int32 `json:"baseSeconds,omitempty"`
	CapSeconds  *int32 `json:"capSeconds,omitempty"`
}

type SubGroupPolicy struct {
	SubGroupPolicyType *string `json:"subGroupPolicyType,omitempty"`
	SubGroupSize       *int32  `json:"subGroupSize,omitempty"`
}

type RolloutStrategy struct {
	Type string `json:"type"`
}

type NetworkConfig struct {
	SubdomainPolicy *string `json:"subdomainPolicy"`
}

type GroupPlacement struct {
	Type     string             `json:"type,omitempty"`
	Topology string             `json:"topology,omitempty"`
	SubGroup *SubGroupPlacement `json:"subGroup,omitempty"`
}

type SubGroupPlacement struct {
	Type     string `json:"type,omitempty"`
	Topology string `json:"topology,omitempty"`
}

type Scheduling struct {
	SchedulingPolicy      *CompositePolicy       `json:"schedulingPolicy,omitempty"`
	SchedulingConstraints *SchedulingConstraints `json:"schedulingConstraints,omitempty"`
	DisruptionMode        *DisruptionMode        `json:"disruptionMode,omitempty"`
	Replica               *ReplicaScheduling     `json:"replica,omitempty"`
}

type ReplicaScheduling struct {
	SchedulingPolicy      *CompositePolicy       `json:"schedulingPolicy,omitempty"`
	SchedulingConstraints *SchedulingConstraints `json:"schedulingConstraints,omitempty"`
	DisruptionMode        *DisruptionMode        `json:"disruptionMode,omitempty"`
	Leader                *RoleScheduling        `json:"leader,omitempty"`
	Worker                *RoleScheduling        `json:"worker,omitempty"`
}

type RoleScheduling struct {
	SchedulingPolicy      *LeafPolicy            `json:"schedulingPolicy,omitempty"`
	SchedulingConstraints *SchedulingConstraints `json:"schedulingConstraints,omitempty"`
	DisruptionMode        *DisruptionMode        `json:"disruptionMode,omitempty"`
	ResourceClaims        []SharedResourceClaim  `json:"resourceClaims,omitempty"`
}

type CompositePolicy struct {
	Basic *Marker        `json:"basic,omitempty"`
	Gang  *CompositeGang `json:"gang,omitempty"`
}

type CompositeGang struct {
	MinGroupCount *int32 `json:"minGroupCount,omitempty"`
}

type LeafPolicy struct {
	Basic *Marker   `json:"basic,omitempty"`
	Gang  *LeafGang `json:"gang,omitempty"`
}

type LeafGang struct {
	MinCount *int32 `json:"minCount,omitempty"`
}

type DisruptionMode struct {
	Single *Marker `json:"single,omitempty"`
	All    *Marker `json:"all,omitempty"`
}

type Marker struct{}

type SchedulingConstraints struct {
	Topology []TopologyConstraint `json:"topology,omitempty"`
}

type TopologyConstraint struct {
	Key string `json:"key"`
}

type SharedResourceClaim struct {
	Name                      string  `json:"name"`
	ResourceClaimName         *string `json:"resourceClaimName,omitempty"`
	ResourceClaimTemplateName *string `json:"resourceClaimTemplateName,omitempty"`
}
