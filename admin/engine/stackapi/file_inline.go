package stackapi

import (
	"errors"
	"io"
	"regexp"
	"strings"

	"gopkg.in/yaml.v3"
)

// onlyVariable matches a text that is one variable without a default, whose value is not in the file.
var onlyVariable = regexp.MustCompile(`^\$(\w+|\{\w+\})$`)

// hasSecretData reports whether a Compose file may have the data of a secret in its text.
func hasSecretData(text string) bool {
	for documents := yaml.NewDecoder(strings.NewReader(text)); ; {
		var file struct {
			Secrets map[string]struct{ Content string }
		}
		if err := documents.Decode(&file); err != nil {
			return !errors.Is(err, io.EOF) && strings.Contains(text, "content")
		}
		for _, secret := range file.Secrets {
			if secret.Content != "" && !onlyVariable.MatchString(secret.Content) {
				return true
			}
		}
	}
}
