package config

import "gopkg.in/yaml.v3"

// AfterReset says what a node file makes a machine do once its data is gone. The text may have hidden secrets, which
// [Parse] would refuse. The result is empty if the text is not YAML.
func AfterReset(text []byte) string {
	var file struct{ Swarm map[string]any }
	if yaml.Unmarshal(text, &file) != nil {
		return ""
	}
	if _, ok := file.Swarm["init"]; ok {
		return "WARNING: the node file has swarm.init, so at its next boot this machine creates a new, empty swarm. To add it to an existing swarm, remove swarm.init first."
	}
	if _, ok := file.Swarm["join"]; ok {
		return "The node file has swarm.join, so at its next boot this machine joins that swarm as a new node, if the token is still valid."
	}
	return "At its next boot this machine is in no swarm. Add it to one with 'skep node add'."
}
