package trust

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"skep/store/costtest"
	"skep/store/needs"
)

// FuzzMatches compares with the regular expression that a pattern stands for.
func FuzzMatches(f *testing.F) {
	for _, pattern := range []string{"**", "*", "r.io/*", "r.io/**", "r.io/*/b", "r.io/**/b", "R.io/a*b*", "*.io/***b", "r.io/a/b", "r.io/*a"} {
		for _, repository := range []string{"", "r.io/a", "r.io/a/b", "r.io/a/c/b", "r.io/abab", "docker.io/library/a"} {
			f.Add(pattern, repository)
		}
	}
	plain := regexp.MustCompile(`^[ -~]{0,100}$`).MatchString
	f.Fuzz(func(t *testing.T, pattern, repository string) {
		if !plain(pattern) || !plain(repository) {
			return
		}
		expr := strings.NewReplacer(`\*\*`, `.*`, `\*`, `[^/]*`).Replace(regexp.QuoteMeta(canonical(pattern)))
		if got := matches(pattern, repository); got != regexp.MustCompile("(?i)^"+expr+"$").MatchString(repository) {
			t.Errorf("%q matches %q: %v", pattern, repository, got)
		}
	})
}

func TestPolicy_ManyRulesCostLittle(t *testing.T) {
	needs.NoRace(t, "the detector changes what is allocated")
	p := make(Policy, 20_000)
	for i := range p {
		p[i] = Rule{Match: fmt.Sprintf("registry.example/team%d/**", i), Keys: []Key{{encoded: fmt.Sprint(i % 2)}}}
	}
	if count, _ := costtest.Of(func() { p.Check(Image{Repository: "registry.example/other/app"}) }); count > uint64(len(p)) {
		t.Errorf("a check takes %d allocations", count)
	}
	if n := len(p.keys()); n != 2 {
		t.Errorf("a signature is verified with %d keys, want 2", n)
	}
}
