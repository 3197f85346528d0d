package config

import (
	"path"
	"slices"
	"strings"

	"skep/store/plaintext"
)

// FilesDir is the directory that has the files beside the node file on the OS image.
const FilesDir = "/etc/skep"

// paths returns the places in c that may have the path of a file.
func (c *Config) paths() []*string {
	t := &c.Admin.TLS
	materials := []*Material{&t.ClientCA, &t.Cert, &t.Key, &t.ServerCA}
	if c.Swarm.Join != nil {
		materials = append(materials, &c.Swarm.Join.Token)
	}
	for i := range c.Registries {
		materials = append(materials, &c.Registries[i].CA, &c.Registries[i].Password)
	}
	for i := range c.Authorities {
		materials = append(materials, &c.Authorities[i])
	}
	for _, r := range c.Images.Trust {
		for i := range r.Keys {
			materials = append(materials, &r.Keys[i])
		}
	}
	all := []*string{&c.OS.UpdateKey}
	for _, m := range materials {
		all = append(all, (*string)(m))
	}
	for i := range c.Images.Preload {
		all = append(all, &c.Images.Preload[i])
	}
	return slices.DeleteFunc(all, func(p *string) bool { return !path.IsAbs(*p) || Material(*p).inline() })
}

// Files returns the paths in the node file, each once: those of keys, certificates, tokens
// and images.
func (c *Config) Files() (paths []string) {
	for _, p := range c.paths() {
		paths = append(paths, *p)
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// Redirect makes c name other files: each path of [Config.Files] that is a key of to becomes its
// value.
func (c *Config) Redirect(to map[string]string) {
	for _, p := range c.paths() {
		if other, ok := to[*p]; ok {
			*p = other
		}
	}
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

// ReadText reads a file of at most [MaxSize] bytes as [plaintext.Normalize].
func ReadText(path string) ([]byte, error) {
	b, err := readCapped(path)
	return plaintext.Normalize(b), err
}
