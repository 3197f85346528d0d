// Package pagetest keeps the generated parts of the manual's pages current.
//
// A page marks each such part with a line "<!-- begin NAME -->" and a line "<!-- end NAME -->". A test
// generates the parts from the code and passes them to [Check]. The rest of the page is written by hand.
package pagetest

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// Check fails the test unless the page at path has the given parts, by name. With update, it writes
// them to the page instead.
func Check(t *testing.T, path string, parts map[string]string, update bool) {
	t.Helper()
	page, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	want, err := fill(string(page), parts)
	if err != nil {
		t.Fatalf("%s: %v", path, err)
	}
	if want == string(page) {
		return
	}
	if !update {
		diff := cmp.Diff(strings.Split(string(page), "\n"), strings.Split(want, "\n"))
		t.Fatalf("%s differs from the code; run make reference (-page +code):\n%s", path, diff)
	}
	if err := os.WriteFile(path, []byte(want), 0o600); err != nil {
		t.Fatal(err)
	}
}

// fill returns the page with the text between each pair of marks replaced.
func fill(page string, parts map[string]string) (string, error) {
	// A part that nothing generates any more would silently go out of date.
	if marked := strings.Count(page, "<!-- begin "); marked != len(parts) {
		return "", fmt.Errorf("the page marks %d parts, but the test generates %d", marked, len(parts))
	}
	for name, text := range parts {
		begin, end := "<!-- begin "+name+" -->", "<!-- end "+name+" -->"
		before, rest, _ := strings.Cut(page, begin)
		_, after, found := strings.Cut(rest, end)
		if !found {
			return "", fmt.Errorf("the page lacks %s, or %s after it", begin, end)
		}
		page = before + begin + "\n\n" + strings.TrimSpace(text) + "\n\n" + end + after
	}
	return page, nil
}

// Header returns the first two lines of a Markdown table.
func Header(titles ...string) string {
	return Row(titles...) + strings.Repeat("|---", len(titles)) + "|\n"
}

// Row returns a line of a Markdown table. The cells are Markdown, and may contain bars and newlines.
func Row(cells ...string) string {
	var b strings.Builder
	for _, cell := range cells {
		b.WriteString("|")
		for word := range strings.FieldsSeq(cell) {
			b.WriteString(" " + strings.ReplaceAll(word, "|", `\|`))
		}
		b.WriteString(" ")
	}
	return b.String() + "|\n"
}
