package buildspec

import (
	"bytes"

	"github.com/moby/patternmatcher"
	"github.com/moby/patternmatcher/ignorefile"

	"skep/store/plaintext"
)

// IgnoreFile lists what is not part of a context. NAME.dockerignore does so for the Dockerfile NAME.
const IgnoreFile = ".dockerignore"

// IgnorePatterns returns the patterns of a file like .dockerignore, however it was saved.
func IgnorePatterns(text []byte) ([]string, error) {
	patterns, err := ignorefile.ReadAll(bytes.NewReader(plaintext.Normalize(text)))
	if err != nil {
		return nil, err
	}
	m, err := patternmatcher.New(patterns)
	if err == nil {
		_, err = m.MatchesOrParentMatches("x") // compiles them
	}
	return patterns, err
}
