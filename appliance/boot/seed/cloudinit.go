package seed

import (
	"bytes"
	"io/fs"
)

// CloudInitHasSecrets reports whether the user-data of an ordinary distribution sets up Skep, and so may have a join
// token or keys. instance is cloud-init's /var/lib/cloud/instance. cloud-init has decoded the parts of a MIME message
// into cloud-config.txt and the scripts.
func CloudInitHasSecrets(instance fs.FS) bool {
	scripts, _ := fs.Glob(instance, "scripts/*") // the pattern is valid
	for _, name := range append(scripts, "user-data.txt", "cloud-config.txt") {
		data, _ := readFile(instance, name, maxSize) // most machines have none of them
		data, _ = unwrap(data)
		has := func(text string) bool { return bytes.Contains(data, []byte(text)) }
		// A token alone may be that of the Docker swarm which the machine was in before.
		joins := has("skep") && has("SWMTKN-")
		if has("/etc/swarm.yaml") || has("/etc/skep/") || joins {
			return true
		}
	}
	return false
}
