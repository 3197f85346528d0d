package needs

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
)

// Top returns the top directory of the source tree that the process runs in.
func Top() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir, nil
		}
	}
	return "", errors.New("the working directory is not in the source tree")
}

// BuildTags returns the tags that a release is built with, for tests that build a program.
func BuildTags() (string, error) {
	top, err := Top()
	if err != nil {
		return "", err
	}
	tags, err := os.ReadFile(filepath.Join(top, "packaging", "scripts", "tags"))
	return strings.TrimSpace(string(tags)), err
}
