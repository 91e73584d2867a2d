// Command kserve runs KServe's controller for LLMInferenceServices.
//
// KServe's own command serves webhooks, which need certificates and listen on all interfaces. This
// command starts the same reconciler and opens no port.
package main

import (
	"context"
	"flag"
	"log"

	"github.com/kserve/kserve/pkg/apis/serving/v1alpha2"
	"github.com/kserve/kserve/pkg/controller/v1alpha2/llmisvc"
	kservescheme "github.com/kserve/kserve/pkg/scheme"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/klog/v2"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

func main() {
	klog.InitFlags(nil)
	flag.Parse()
	ctrl.SetLogger(klog.Background())
	if err := run(ctrl.SetupSignalHandler()); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context) error {
	if err := kservescheme.AddLLMISVCAPIs(scheme.Scheme); err != nil {
		return err
	}
	config := ctrl.GetConfigOrDie()
	clientset, err := kubernetes.NewForConfig(config)
	if err != nil {
		return err
	}
	var options ctrl.Options
	options.Metrics.BindAddress = "0"
	// A new service takes seconds because of its key, which must not delay the others.
	options.Controller.MaxConcurrentReconciles = 8
	manager, err := ctrl.NewManager(config, options)
	if err != nil {
		return err
	}
	reconciler := llmisvc.LLMISVCReconciler{
		Client:        withoutAddresses{manager.GetClient()},
		Config:        config,
		Clientset:     clientset,
		EventRecorder: manager.GetEventRecorderFor("LLMInferenceServiceController"),
		Validator:     validate,
	}
	if err := reconciler.SetupWithManager(manager); err != nil {
		return err
	}
	return manager.Start(ctx)
}

// validate applies the rules of KServe's validating webhook.
func validate(ctx context.Context, service *v1alpha2.LLMInferenceService) error {
	_, err := (&v1alpha2.LLMInferenceServiceValidator{}).ValidateCreate(ctx, service)
	return err
}

// withoutAddresses is a client that lists no pods and no Services.
//
// Unless a service has a router, KServe lists them only to put their addresses into a certificate.
// It generates a 4096-bit RSA key for each new address, and at every reconcile while a pod has none,
// which would take most of the time of the tests.
type withoutAddresses struct{ client.Client }

func (c withoutAddresses) List(ctx context.Context, list client.ObjectList, options ...client.ListOption) error {
	switch list.(type) {
	case *corev1.PodList, *corev1.ServiceList:
		return nil
	default:
		return c.Client.List(ctx, list, options...)
	}
}
