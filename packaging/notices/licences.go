package main

import (
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/google/licensecheck"
)

// minKnownPercent is how much of a licence file must be known wording. The rest is room for authors and headings.
const minKnownPercent = 75

var (
	// accepted are the licences that a linked module may have.
	accepted = []string{"Apache-2.0", "BSD-2-Clause", "BSD-3-Clause", "ISC", "MIT", "MPL-2.0"}

	licenceName = regexp.MustCompile(`(?i)^(licen[cs]e|copying)`)
	noticeName  = regexp.MustCompile(`(?i)^(notice|patents|copyright)`)
)

// text is a file that goes into the notices.
type text struct {
	name    string
	content []byte
}

func isLegalText(name string) bool {
	switch filepath.Ext(name) {
	case ".go", ".docs": // code, and the licence of documentation, which is not linked
		return false
	}
	return licenceName.MatchString(name) || noticeName.MatchString(name)
}

// identify returns the licences in a module's texts, as an SPDX expression.
func identify(texts []text) (string, error) {
	var ids []string
	for _, t := range texts {
		if !licenceName.MatchString(filepath.Base(t.name)) {
			continue
		}
		known := licensecheck.Scan(t.content)
		if known.Percent < minKnownPercent {
			return "", fmt.Errorf("%s is an unknown licence: only %.0f%% of its wording is known", t.name, known.Percent)
		}
		for _, m := range known.Match {
			if !slices.Contains(accepted, m.ID) {
				return "", fmt.Errorf("%s is %s, which packaging/notices/licences.go does not accept", t.name, m.ID)
			}
			ids = append(ids, m.ID)
		}
	}
	if len(ids) == 0 {
		return "", errors.New("there is no licence file")
	}
	slices.Sort(ids)
	return strings.Join(slices.Compact(ids), " AND "), nil
}
