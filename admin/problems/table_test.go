package problems_test

import (
	"os"
	"regexp"
	"slices"
	"testing"

	"skep/admin/problems"
)

func matches(t *testing.T, file, pattern string) (all []string) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range regexp.MustCompile(pattern).FindAllSubmatch(text, -1) {
		all = append(all, string(m[1]))
	}
	return all
}

func wantSame(t *testing.T, file string, got, want []string) {
	t.Helper()
	for _, w := range want {
		if i := slices.Index(got, w); i < 0 {
			t.Errorf("%s lacks %s", file, w)
		} else {
			got = slices.Delete(got, i, i+1)
		}
	}
	if len(got) > 0 {
		t.Errorf("%s has what the table of kinds lacks: %q", file, got)
	}
}

// New panics for a kind that has no row.
func TestKinds_HasOneRowForEachConstant(t *testing.T) {
	var kinds []string
	for _, d := range problems.Kinds() {
		if slices.Contains(kinds, string(d.Kind)) {
			t.Errorf("%s has two rows", d.Kind)
		}
		kinds = append(kinds, string(d.Kind))
	}
	wantSame(t, "kinds.go", matches(t, "kinds.go", `Kind = "([a-z0-9-]+)"`), kinds)
}
