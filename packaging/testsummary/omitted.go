package main

import (
	"fmt"
	"io/fs"
	"regexp"
	"strings"
)

var testFunction = regexp.MustCompile(`(?m)^func (Test|Fuzz)\w*\(\w+ \*testing\.[TF]\)`)

// countOmitted counts as skipped the tests of packages that go test was not given. Each line of
// the file has a directory, and the make targets that run the tests in and below it.
func (r results) countOmitted(tree fs.FS, file string) error {
	list, err := fs.ReadFile(tree, file)
	if err != nil {
		return err
	}
	for line := range strings.Lines(string(list)) {
		dir, targets, _ := strings.Cut(strings.TrimSpace(line), " ")
		if dir == "#" {
			continue
		}
		n, err := countTests(tree, dir)
		if err != nil {
			return fmt.Errorf("%s: %w", file, err)
		}
		r.skipped[skip{reason: "is in a package of " + file, target: targets}] += n
	}
	return nil
}

func countTests(tree fs.FS, dir string) (n int, err error) {
	err = fs.WalkDir(tree, dir, func(path string, _ fs.DirEntry, err error) error {
		isTestFile := strings.HasSuffix(path, "_test.go") && !strings.Contains(path, "/testdata/")
		if err != nil || !isTestFile {
			return err
		}
		source, err := fs.ReadFile(tree, path)
		n += len(testFunction.FindAll(source, -1))
		return err
	})
	return n, err
}
