package problems

import (
	"flag"
	"strings"
	"testing"

	"skep/store/pagetest"
)

var updatePage = flag.Bool("update", false, "rewrite the generated part of docs/problems.md")

func TestReference_IsCurrent(t *testing.T) {
	var text strings.Builder
	for _, g := range groups() {
		text.WriteString("\n## " + g.title + "\n\n" + pagetest.Header("Kind", "Severity", "Subject", "Meaning"))
		for _, d := range g.kinds {
			if d.Severity == "" || d.Subject == "" || d.Sentence == "" || d.Meaning == "" {
				t.Errorf("%s needs a severity, a subject, a sentence and a meaning", d.Kind)
			}
			text.WriteString(pagetest.Row("`"+string(d.Kind)+"`", string(d.Severity), string(d.Subject), d.Meaning))
		}
	}
	pagetest.Check(t, "../../docs/problems.md", map[string]string{"kinds": text.String()}, *updatePage)
}
