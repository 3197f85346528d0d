package config

import (
	"maps"
	"slices"

	"gopkg.in/yaml.v3"
)

// DroppedByFragment returns the keys that a node file would lose if text took its place, provided that text looks like a
// few lines that were meant as a patch. An edited file repeats much of the old one, and a patch next to nothing.
func DroppedByFragment(file, text []byte) (dropped []string) {
	const mostRepeated = 2
	before, after := settingsIn(file), settingsIn(text)
	repeated := 0
	for _, key := range slices.Sorted(maps.Keys(before)) {
		if value, isKept := after[key]; !isKept {
			dropped = append(dropped, key)
		} else if sameValue(before[key], value) {
			repeated++
		}
	}
	isEdited := repeated > mostRepeated || repeated >= len(dropped)
	if isEdited || len(after) == 0 { // nobody patches with nothing
		return nil
	}
	return dropped
}

// settingsIn returns the values of a file's top-level keys, and for a section those of its own keys. A text that is no
// YAML has none.
func settingsIn(text []byte) map[string]*yaml.Node {
	root, err := mappingIn(text, "")
	if err != nil {
		return nil
	}
	settings := map[string]*yaml.Node{}
	for top := range slices.Chunk(root.Content, 2) {
		if top[1].Kind != yaml.MappingNode {
			settings[top[0].Value] = top[1]
			continue
		}
		for inner := range slices.Chunk(top[1].Content, 2) {
			settings[top[0].Value+"."+inner[0].Value] = inner[1]
		}
	}
	return settings
}
