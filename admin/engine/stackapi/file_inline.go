package stackapi

import (
	"errors"
	"io"
	"regexp"
	"strings"

	"gopkg.in/yaml.v3"
)

// A Compose file can hold the data of a secret in its own text, under secrets.NAME.content. Operators may read the kept
// file of a stack, but must not learn secrets, so such a file is shown only to admins.

// onlyVariable matches a text that is one variable without a default, whose value is not in the file.
var onlyVariable = regexp.MustCompile(`^\$(\w+|\{\w+\})$`)

// hasSecretData reports whether a Compose file may have the data of a secret in its text.
func hasSecretData(text string) bool {
	for documents := yaml.NewDecoder(strings.NewReader(text)); ; {
		var file struct {
			Secrets map[string]struct{ Content string }
		}
		if err := documents.Decode(&file); err != nil {
			// At the end of the text no secret was found. A file that cannot be parsed may have one if it has the key.
			return !errors.Is(err, io.EOF) && strings.Contains(text, "content")
		}
		for _, secret := range file.Secrets {
			if secret.Content != "" && !onlyVariable.MatchString(secret.Content) {
				return true
			}
		}
	}
}
