// Runs the controllers of cert-manager that issue certificates from a self-signed or CA Issuer. Its own program is not
// part of its Go module. There is no webhook, so manifests are neither validated nor given defaults.
//
// Usage: KUBECONFIG=FILE cert-manager
package main

import (
	"context"
	"log"
	"os"
	"time"

	"github.com/cert-manager/cert-manager/pkg/controller"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificaterequests/approver"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificaterequests/ca"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificaterequests/selfsigned"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificates/issuing"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificates/keymanager"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificates/readiness"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificates/requestmanager"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificates/trigger"
	_ "github.com/cert-manager/cert-manager/pkg/controller/issuers"
	_ "github.com/cert-manager/cert-manager/pkg/issuer/ca"
	_ "github.com/cert-manager/cert-manager/pkg/issuer/selfsigned"
)

func main() {
	ctx := context.Background()
	options := controller.ContextOptions{Kubeconfig: os.Getenv("KUBECONFIG")}
	// A failed request is repeated after seconds instead of an hour.
	options.CertificateRequestMinimumBackoffDuration = 2 * time.Second
	options.CertificateRequestMaximumBackoffDuration = 10 * time.Second
	factory := must(controller.NewContextFactory(ctx, options))
	ended := make(chan error)
	// Each imported package has registered its controller.
	for _, construct := range controller.Known() {
		loop := must(construct(factory))
		go func() { ended <- loop.Run(1, ctx) }()
	}
	shared := must(factory.Build())
	shared.SharedInformerFactory.Start(ctx.Done())
	shared.KubeSharedInformerFactory.Start(ctx.Done())
	log.Fatalf("a controller has ended: %v", <-ended)
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
