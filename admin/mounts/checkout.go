package mounts

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/docker/cli/cli/compose/types"

	"skep/admin/compose"
)

// Checkout describes the project's folder on the machine that deploys it. It is zero for the dashboard, which has none.
type Checkout struct {
	// Dir is the folder, and File its first Compose file, or empty for standard input.
	Dir, File string
	// Home is the user's home folder, or empty.
	Home string
	// Entries describes the paths that [Checkout.Sources] returns.
	Entries map[string]Entry
}

// Entry describes a path of a checkout.
type Entry struct {
	Exists, Dir, Empty bool
	// Special is set for a socket or a device, which only the machine that has it can mount.
	Special bool
}

// IsFile reports whether the entry exists, and is no directory.
func (e Entry) IsFile() bool { return e.Exists && !e.Dir }

// HasFiles reports whether the entry is a file, or a directory that is not empty.
func (e Entry) HasFiles() bool { return e.Exists && (!e.Dir || !e.Empty) }

// Sources returns the project's paths that its services mount.
func (c Checkout) Sources(p *compose.Project) (paths []string) {
	for _, s := range p.Config.Services {
		for _, v := range s.Volumes {
			if c.owns(p, v) {
				paths = append(paths, v.Source)
			}
		}
	}
	return paths
}

// owns reports whether a mount is of one of the project's paths: a relative one, one that is named under x-skep, or
// an absolute one in the project's folder.
func (c Checkout) owns(p *compose.Project, v types.ServiceVolumeConfig) bool {
	_, relative := p.Relative[v.Source]
	_, listed := p.Folders[v.Source]
	projectIsRoot := filepath.Dir(c.Dir) == c.Dir // every absolute path would be within it
	inProject := Within(v.Source, c.Dir) && !projectIsRoot
	isTemplate := strings.Contains(v.Source, "{{") // it names another path for each task
	belongsToProject := relative || listed || inProject
	return v.Type == "bind" && belongsToProject && !isTemplate
}

// Within reports whether a path of the checkout is dir, or below it.
func Within(path, dir string) bool {
	rel, err := filepath.Rel(dir, path)
	return err == nil && filepath.IsLocal(rel)
}

// Below returns path relative to dir, with slashes. It is empty for dir itself.
func Below(path, dir string) string {
	rel, _ := filepath.Rel(dir, path)
	if rel == "." {
		return ""
	}
	return filepath.ToSlash(rel)
}

// key returns a name for a path that does not depend on where the project is checked out, such as ./data or ~/data.
// Messages show it, and a volume's name and labels are made from it.
func (c Checkout) key(p *compose.Project, source string) string {
	isInHome := c.Home != "" && Within(source, c.Home)
	if p.Relative[source].FromHome && isInHome {
		return "~/" + Below(source, c.Home)
	}
	rel, err := filepath.Rel(c.Dir, source)
	_, relative := p.Relative[source]
	absoluteOutside := !relative && !filepath.IsLocal(rel)
	if err != nil || absoluteOutside {
		return filepath.ToSlash(source)
	}
	if rel == "." || !filepath.IsLocal(rel) {
		return filepath.ToSlash(rel)
	}
	return "./" + filepath.ToSlash(rel)
}

// sourceOf is the reverse of key.
func (c Checkout) sourceOf(key string) string {
	if rest, ok := strings.CutPrefix(key, "~/"); ok {
		return filepath.Join(c.Home, rest)
	}
	if filepath.IsAbs(key) || os.IsPathSeparator(key[0]) {
		return filepath.Clean(key)
	}
	return filepath.Join(c.Dir, key)
}
