package warning

import (
	"regexp"
	"slices"
	"strings"
)

// A large Compose file can cause the same warning for each of its services or variables, and nobody reads a hundred
// lines. Replies have only the texts of warnings, so this file finds the equal ones by their words.

// place matches the file and line at the start of a text, and captures the key that may follow them.
var place = regexp.MustCompile(`^(?:.*?\.ya?ml:|standard input:|line )\d+: (?:(\S+): )?`)

// group is a warning, and the subjects of the later ones that say the same.
type group struct {
	text     string
	readings []reading
	subjects []string
	// pattern is the one that they share, or "" while there is only one.
	pattern string
}

// Group returns texts with one line for all that differ only in their place in a file, and in one name. The first of
// them stays whole, so that its commands can be pasted, and the others' subjects follow it.
func Group(texts []string) (lines []string) {
	var groups []*group
	byPattern := map[string]*group{}
	seen := map[string]bool{}
	for _, text := range texts {
		if seen[text] {
			continue
		}
		seen[text] = true
		readings := readingsOf(text)
		i := slices.IndexFunc(readings, func(r reading) bool {
			g := byPattern[r.pattern]
			return g != nil && (g.pattern == "" || g.pattern == r.pattern) && (r.isPlace || !slices.Contains(g.readings, r))
		})
		if i >= 0 {
			byPattern[readings[i].pattern].add(readings[i])
			continue
		}
		g := &group{text: text, readings: readings}
		groups = append(groups, g)
		for _, r := range readings {
			byPattern[r.pattern] = g
		}
	}
	for _, g := range groups {
		if len(g.subjects) > 0 {
			g.text += " (the same for " + strings.Join(g.subjects, ", ") + ")"
		}
		lines = append(lines, g.text)
	}
	return lines
}

func (g *group) add(r reading) {
	if r.subject != "" && !slices.Contains(g.subjects, r.subject) {
		g.pattern = r.pattern
		g.subjects = append(g.subjects, r.subject)
	}
}

// reading splits a text into a subject, and a pattern that has the rest.
type reading struct {
	pattern, subject string
	isPlace          bool
}

// maxSubjectWord is how far into a text its subject can be. A later word is a detail that matters.
const maxSubjectWord = 3

// readingsOf returns the ways to split a text. Its subject is its place, or else one of its first words.
func readingsOf(text string) []reading {
	var where, setting string
	if match := place.FindStringSubmatch(text); match != nil {
		where, text = strings.TrimSuffix(match[0], ": "), text[len(match[0]):]
		if key := match[1]; key != "" {
			where, setting = key, key[strings.LastIndex(key, ".")+1:]
		}
	}
	readings := []reading{{pattern: setting + " " + text, subject: where, isPlace: true}}
	words := strings.Fields(text)
	for _, word := range words[:min(len(words), maxSubjectWord)] {
		name := strings.TrimRight(word, ":,")
		pattern := slices.Clone(words)
		for i, other := range pattern {
			if strings.Trim(other, ":,.'\"") == name {
				pattern[i] = "\x00"
			}
		}
		readings = append(readings, reading{pattern: strings.Join(pattern, " "), subject: name})
	}
	return readings
}
