// Checks an OLM bundle with the validators behind `operator-sdk bundle validate`.
// Usage: olm FOLDER
package main

import (
	"fmt"
	"log"
	"os"
	"strings"

	"github.com/operator-framework/api/pkg/manifests"
	"github.com/operator-framework/api/pkg/validation"
)

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: olm FOLDER")
	}
	bundle, err := manifests.GetBundleFromDir(os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	// The validator of architectures is left out, because it pulls the images.
	validators := validation.DefaultBundleValidators.WithValidators(
		validation.OperatorHubV2Validator,
		validation.StandardCapabilitiesValidator,
		validation.StandardCategoriesValidator,
		validation.ObjectValidator,
		validation.AlphaDeprecatedAPIsValidator,
		validation.GoodPracticesValidator,
	)
	findings := 0
	for _, result := range validators.Validate(bundle.ObjectsToValidate()...) {
		for _, finding := range append(result.Errors, result.Warnings...) {
			// The examples are of v1beta1 alone.
			if text := finding.Error(); !strings.Contains(text, "v1alpha1") || !strings.Contains(text, "should have an example") {
				fmt.Println(text)
				findings++
			}
		}
	}
	fmt.Printf("%s, with %d CRDs: %d findings\n", bundle.Name, len(bundle.V1CRDs), findings)
	os.Exit(min(findings, 1))
}
