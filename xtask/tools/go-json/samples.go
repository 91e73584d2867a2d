package main

import (
	"bytes"
	"encoding/json"
	"log"
	"reflect"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
)

// quantities covers each notation, and the inputs that Go writes back unchanged although they are
// not canonical.
var quantities = []string{
	`0`, `8`, `1000`, `1500`, `"0"`, `"0.0"`, `"0Gi"`, `"0e3"`, `"1"`, `"+1"`, `"007"`, `"1."`, `".5"`,
	`"0.5"`, `"0.250"`, `"1.5"`, `"1.50"`, `"1.500"`, `"1.234"`, `"2.000"`, `"1.2345"`, `"1.234n"`,
	`"50m"`, `"1000m"`, `"1500m"`, `"0.1m"`, `"1500u"`, `"0.0000000001"`, `"1000k"`, `"1.5G"`, `"2E"`,
	`"64Mi"`, `"1024Mi"`, `"1536Mi"`, `"1.5Gi"`, `"1.1Gi"`, `"0.5Ki"`, `"1.5Ki"`, `"1000Ki"`, `"+1Gi"`,
	`"+8Gi"`, `"+1Pi"`, `"7Ei"`, `"1073741824"`, `"1e3"`, `"1E3"`, `"1e2"`, `"129e6"`, `"12e7"`,
	`"1000e3"`, `"5e-1"`, `"1.5e3"`, `"1234567890123456.789"`,
}

const text = `"<a> && \"b\" \\ / \b\f\n\r\t\u0001\u007f é \u2028\u2029 \ud83d\ude00"`

const roles = `[{"name": "decode",
  "metadata": {"labels": {"b": "", "a": "1", "B": "2"}, "annotations": {"é": "<", "z": ">"}},
  "spec": {"groupIdentity": "Hash", "startupPolicy": "LeaderReady", "podTerminationPolicy": "Parallel",
    "networkConfig": {"subdomainPolicy": "Shared"},
    "scheduling": {"replica": {"schedulingPolicy": {"gang": {}}}},
    "leaderWorkerTemplate": {"size": 2, "maxGroupRestarts": 0,
      "volumeClaimTemplates": [{"metadata": {"name": "data", "creationTimestamp": null},
        "spec": {"resources": {"requests": {"storage": "0.5Ti"}}, "storageClassName": ""}}],
      "workerTemplate": {"spec": {"hostNetwork": false, "nodeSelector": {},
        "volumes": [{"name": "shm", "emptyDir": {"medium": "Memory", "sizeLimit": "1024Mi"}}],
        "containers": [{"name": "vllm", "image": "vllm", "command": ["sh", "-c", "a && b > c"],
          "env": [{"name": "M", "valueFrom": {"resourceFieldRef": {"resource": "limits.memory"}}}],
          "readinessProbe": {"periodSeconds": 5, "httpGet": {"port": "http", "path": "/health"}},
          "resources": {"limits": {"nvidia.com/gpu": 8, "cpu": "1.5"}}}]}}}}}]`

// sampleRows records each struct without fields, with the zero value of every field, and with
// another value in every field. A struct within a struct stays empty, because it has its own rows.
func sampleRows(structs []reflect.Type) []string {
	var rows []string
	for _, parent := range structs {
		zero, filled := map[string]any{}, map[string]any{}
		for _, field := range fieldsOf(parent) {
			zero[field.name], filled[field.name] = values(field.goType)
		}
		rows = append(rows, record(parent, "{}"))
		if len(zero) > 0 {
			rows = append(rows, record(parent, marshal(zero)), record(parent, marshal(filled)))
		}
	}
	for _, quantity := range quantities {
		rows = append(rows, record(reflect.TypeFor[resource.Quantity](), quantity))
	}
	return append(rows,
		record(reflect.TypeFor[string](), text),
		record(reflect.TypeFor[corev1.TCPSocketAction](), `{"port": 80}`),
		record(reflect.TypeFor[[]Role](), roles),
	)
}

// values returns the zero value of a type and one other value, as JSON trees.
func values(t reflect.Type) (zero, other any) {
	switch t.Kind() {
	case reflect.Pointer:
		return values(t.Elem())
	case reflect.Slice:
		_, item := values(t.Elem())
		return []any{}, []any{item}
	case reflect.Map:
		_, item := values(t.Elem())
		return map[string]any{}, map[string]any{"k": item}
	}
	switch typeName(t) {
	case "string":
		return "", "s"
	case "bool":
		return false, true
	case "int":
		return 0, 1
	case "Quantity":
		return 0, "1000m"
	case "IntOrString":
		return 0, "s"
	}
	return map[string]any{}, map[string]any{}
}

// record reads input into a value of type t, and returns the row with what Go writes for it.
func record(t reflect.Type, input string) string {
	var compact bytes.Buffer
	if err := json.Compact(&compact, []byte(input)); err != nil {
		log.Fatal(err)
	}
	value := reflect.New(t).Interface()
	if err := json.Unmarshal(compact.Bytes(), value); err != nil {
		log.Fatalf("%s: %v", t, err)
	}
	return typeName(t) + "\t" + compact.String() + "\t" + marshal(value)
}

func marshal(value any) string {
	encoded, err := json.Marshal(value)
	if err != nil {
		log.Fatal(err)
	}
	return string(encoded)
}
