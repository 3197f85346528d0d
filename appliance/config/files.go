package config

import (
	"path"
	"slices"
	"strings"
)

// FilesDir is the directory that has the files beside the node file on the OS image.
const FilesDir = "/etc/skep"

// Files returns the paths in the node file, each once: those of keys, certificates, tokens
// and images.
func (c *Config) Files() []string {
	t := c.Admin.TLS
	all := []Material{t.ClientCA, t.Cert, t.Key, t.ServerCA}
	if c.Swarm.Join != nil {
		all = append(all, c.Swarm.Join.Token)
	}
	for _, r := range c.Registries {
		all = append(all, r.CA, r.Password)
	}
	for _, r := range c.Images.Trust {
		all = append(all, r.Keys...)
	}
	var paths []string
	for _, m := range all {
		if m != "" && !m.inline() {
			paths = append(paths, string(m))
		}
	}
	paths = append(paths, c.Images.Preload...)
	slices.Sort(paths)
	return slices.Compact(paths)
}

// Missing returns the paths in the node file that a machine with the OS image will not have,
// if the files with the given names lie beside the node file. It accepts all paths below
// /var, which is on the machine's disk.
func (c *Config) Missing(names []string) (missing []string) {
	for _, p := range c.Files() {
		dir, name := path.Split(path.Clean(p))
		beside := path.Clean(dir) == FilesDir && slices.ContainsFunc(names, func(n string) bool { return strings.EqualFold(n, name) })
		if !beside && path.Clean(p) != FilesDir && !strings.HasPrefix(p, "/var/") {
			missing = append(missing, p)
		}
	}
	return missing
}

// PlainText converts a node file to UTF-8 with line feeds.
func PlainText(b []byte) []byte { return plain(b) }
