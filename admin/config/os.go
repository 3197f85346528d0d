package config

import (
	"encoding/base64"
	"path"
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

func (d *decoder) os(o *OS) value {
	isKeyOrPath := func(s string) bool {
		b, err := base64.StdEncoding.DecodeString(s)
		return absolute(s) || err == nil && len(b) == 42 && string(b[:2]) == "Ed"
	}
	return d.mapping([]field{
		{
			name: "update_key", form: "key or path", byDefault: "the key built into the binary",
			help:  "A second key that [updates](os-update.md#build-and-sign-your-own-images) can be signed with.",
			value: d.str("the public key of minisign, RW…, or the absolute path of its file", &o.UpdateKey, isKeyOrPath),
		},
	})
}
