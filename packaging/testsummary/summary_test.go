package main

import (
	"bytes"
	"os/exec"
	"strings"
	"testing"
	"testing/fstest"

	"skep/store/needs"
)

// The input comes from the real go test, so this also tests the decisions of package needs.
func TestSummary_OfRealRuns(t *testing.T) {
	needs.Slow(t)
	tags, err := needs.BuildTags()
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		name, args, all string
		ok              bool
		want            []string
	}{
		{name: "a quick run", args: "mixed", ok: true, want: []string{
			"1 takes too long for a quick run make test-full",
			"1 needs another program, such as docker make test-full",
			"1 belongs to a suite with its own setup make test-sites",
			"1 boots another kernel make test-nodes",
			"PASS: 2 tests passed, 0 failed, 4 skipped",
		}},
		{name: "a slow test runs if it is selected", args: "mixed -run Slow", ok: true, want: []string{"1 tests passed, 0 failed, 0 skipped"}},
		{name: "in CI a missing program fails", args: "mixed", all: "1", want: []string{"mixed TestProgram FAIL: 4 tests passed, 1 failed, 1 skipped"}},
		{name: "a failure", args: "mixed -fail", want: []string{"got 1, want 2", "mixed TestTable/second FAIL: 3 tests passed, 1 failed"}},
		{name: "no test", args: "mixed -run Nothing", want: []string{"FAIL: 0 tests passed"}},
		{name: "a skipped package", args: "refused -skip Other", ok: true, want: []string{"2 needs namespaces make test-full"}},
		{name: "in CI a skipped package fails", args: "refused", all: "1", want: []string{"needs namespaces", "1 failed"}},
		{name: "a crash", args: "crashes", want: []string{"last words", "1 failed"}},
		{name: "a compiler error", args: "broken", want: []string{"undefined: undeclared", "1 failed"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			cmd := exec.Command("go", strings.Fields("test -json -vet=off -count 1 -tags "+tags+" ./testdata/"+tt.args)...)
			cmd.Env = append(cmd.Environ(), "SKEP_TEST_ALL="+tt.all)
			events, _ := cmd.Output() // most cases fail on purpose
			var out strings.Builder
			r, err := read(bytes.NewReader(events), &out)
			if err != nil {
				t.Fatal(err)
			}
			r.summarise(&out)
			got := strings.Join(strings.Fields(out.String()), " ")
			if r.ok() != tt.ok || strings.Contains(got, "chatter") {
				t.Errorf("want ok=%v, and only the logs of failures:\n%s", tt.ok, &out)
			}
			for _, want := range tt.want {
				if !strings.Contains(got, want) {
					t.Errorf("want %q in:\n%s", want, &out)
				}
			}
		})
	}
}

func TestSummary_AnInterruptedRunFails(t *testing.T) {
	const events = `{"Action":"start","Package":"p"} {"Action":"pass","Package":"p","Test":"TestOne"}`
	r, err := read(strings.NewReader(events), t.Output())
	if err != nil || r.ok() {
		t.Errorf("got %+v and %v, want a failed package", r, err)
	}
}

func TestSummary_CountsOmittedPackages(t *testing.T) {
	source := &fstest.MapFile{Data: []byte("func TestMain(m *testing.M) {}\nfunc TestA(t *testing.T) {}\nfunc FuzzB(f *testing.F) {}\n")}
	tree := fstest.MapFS{
		"list":                 {Data: []byte("# a comment\na test-full\nb test-full nightly\n")},
		"stale":                {Data: []byte("gone test-full\n")},
		"a/below/x_test.go":    source,
		"a/testdata/x_test.go": source,
		"b/x_test.go":          source,
		"c/x_test.go":          source,
	}
	r := results{skipped: map[skip]int{}}
	if err := r.countOmitted(tree, "list"); err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	r.summarise(&out)
	if want := " 4  is in a package of list  make nightly test-full\n"; !strings.Contains(out.String(), want) {
		t.Errorf("want %q in:\n%s", want, &out)
	}
	if r.countOmitted(tree, "stale") == nil {
		t.Error("a directory that does not exist was accepted")
	}
}
