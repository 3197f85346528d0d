package config

import (
	"bytes"

	"gopkg.in/yaml.v3"

	"skep/store/plaintext"
)

// Rebase makes those changes in a node file, present, that turned another one from before into
// after. Keys that only present has changed keep their values. If both have changed a key, after wins.
//
// If the result would not parse, it is after with the disks of present: without them, services would
// start with empty volumes. after must parse.
func Rebase(present, before, after []byte) []byte {
	if bytes.Equal(plaintext.Normalize(present), plaintext.Normalize(before)) {
		return after
	}
	own, from, to := rootOf(present), rootOf(before), rootOf(after)
	if text, ok := patched(present, difference(from, to)); ok {
		return text
	}
	if i := indexOf(own, "disks"); i >= 0 && indexOf(to, "disks") < 0 {
		if text, ok := patched(after, &yaml.Node{Kind: yaml.MappingNode, Content: own.Content[i : i+2]}); ok {
			return text
		}
	}
	return after
}

// rootOf returns the mapping of a file, or an empty one. In it swarm.init has a value, because a patch
// removes keys that have none.
func rootOf(text []byte) *yaml.Node {
	root, err := mappingIn(plaintext.Normalize(text), "")
	if err != nil {
		return &yaml.Node{Kind: yaml.MappingNode}
	}
	if i := indexOf(root, "swarm"); i >= 0 && root.Content[i+1].Kind == yaml.MappingNode {
		swarm := root.Content[i+1]
		if i = indexOf(swarm, "init"); i >= 0 && null(swarm.Content[i+1]) {
			swarm.Content[i+1] = &yaml.Node{Kind: yaml.MappingNode, Style: yaml.FlowStyle}
		}
	}
	return root
}

// difference returns the patch that turns one mapping into another.
func difference(from, to *yaml.Node) *yaml.Node {
	patch := &yaml.Node{Kind: yaml.MappingNode}
	for i := 0; i < len(from.Content); i += 2 {
		if key := from.Content[i]; indexOf(to, key.Value) < 0 {
			patch.Content = append(patch.Content, key, &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!null", Value: "null"})
		}
	}
	for i := 0; i < len(to.Content); i += 2 {
		key, value := to.Content[i], to.Content[i+1]
		switch j := indexOf(from, key.Value); {
		case j < 0:
		case sameValue(from.Content[j+1], value):
			continue
		case from.Content[j+1].Kind == yaml.MappingNode && value.Kind == yaml.MappingNode:
			value = difference(from.Content[j+1], value)
		}
		patch.Content = append(patch.Content, key, value)
	}
	return patch
}

// patched returns a file with a patch, if that parses.
func patched(text []byte, patch *yaml.Node) ([]byte, bool) {
	encoded, err := encode(patch)
	if err == nil {
		text, err = Patch(text, encoded)
	}
	if err == nil {
		_, err = Parse(text, "")
	}
	return text, err == nil
}
