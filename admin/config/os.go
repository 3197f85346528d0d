package config

import (
	"encoding/base64"
	"path"

	"gopkg.in/yaml.v3"
)

// ImageVariable is the environment variable that the first process of the OS image
// sets for the node.
const ImageVariable = "SKEP_IMAGE"

// OS has the settings for updates of the OS image.
type OS struct {
	// UpdateKey is a further public key of minisign that updates may be signed with: its
	// line, or the path of its file. It may be empty.
	UpdateKey string
}

// Key returns the text of the update key, or "" if there is none.
func (o OS) Key() (string, error) {
	if !path.IsAbs(o.UpdateKey) {
		return o.UpdateKey, nil
	}
	b, err := Material(o.UpdateKey).Read()
	return string(b), err
}

func (d *decoder) os(n *yaml.Node, key string, o *OS) {
	d.mapping(n, key, d.str("update_key", "the public key of minisign, RW…, or the absolute path of its file", &o.UpdateKey, func(s string) bool {
		b, err := base64.StdEncoding.DecodeString(s)
		return absolute(s) || err == nil && len(b) == 42 && string(b[:2]) == "Ed"
	}))
}
