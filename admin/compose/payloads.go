package compose

import (
	"cmp"
	"maps"
	"path/filepath"
	"strings"

	"github.com/docker/cli/cli/compose/types"
)

// inlinePrefix starts the placeholder file name of a secret or config that has no file.
const inlinePrefix = "inline:"

// payloads collects the secrets and configs whose data is in a Compose file or a variable.
type payloads struct {
	*report
	// inline is [Project.Inline].
	inline map[string][]byte
	// secrets are the definitions of all secrets, for builds.
	secrets map[string]any
}

// takeInline removes the secrets and configs that no service uses, as Compose does not look at them.
// It moves the data of those that have no file to the project.
func (r *payloads) takeInline(tree map[string]any) {
	r.secrets = maps.Clone(section(tree["secrets"]))
	for _, kind := range []string{"secrets", "configs"} {
		used := map[string]bool{}
		visit(tree, "services.*."+kind, func(service map[string]any, _ keyPath) {
			for _, ref := range items(service[kind]) {
				used[cmp.Or(text(ref), text(section(ref)["source"]))] = true
			}
		})
		visit(tree, kind+".*", func(all map[string]any, at keyPath) {
			if used[at.key()] {
				r.fileOf(section(all[at.key()]), at)
			} else {
				delete(all, at.key())
			}
		})
	}
}

// fileOf returns the file of a secret or config. Inline content is first moved to r.inline, and gets a placeholder as
// its file.
func (r *payloads) fileOf(o map[string]any, at keyPath) string {
	content, inline := scalar(o["content"])
	switch {
	case inline && o["file"] != nil:
		r.fail(at, "it must have only one of file, content and environment")
	case inline:
		key := inlinePrefix + strings.Join(at, "-")
		o["file"] = key
		r.inline[key] = []byte(content)
		delete(o, "content")
	case o["environment"] != nil:
		r.fail(at.to("environment"), "the variable %s is not set", text(o["environment"]))
	case o["file"] == nil && o["external"] == nil && o["driver"] == nil:
		r.fail(at, "it needs a file, content, environment, or external: true")
	}
	return text(o["file"])
}

// takeFromStackFile is [payloads.takeInline] for a stack file, whose unused secrets and configs are created too.
func (r *payloads) takeFromStackFile(tree map[string]any) {
	visit(tree, "secrets.*.content secrets.*.environment configs.*.content configs.*.environment", func(o map[string]any, at keyPath) {
		r.fileOf(o, at[:2])
	})
}

// restoreKeys restores the placeholders of inline data. Docker's loader mistakes them for relative paths, and prepends
// the project's directory.
func (r *payloads) restoreKeys(c *types.Config) {
	keyOf := func(file string) string {
		if _, isInline := r.inline[filepath.Base(file)]; isInline {
			return filepath.Base(file)
		}
		return file
	}
	for name, o := range c.Secrets {
		o.File = keyOf(o.File)
		c.Secrets[name] = o
	}
	for name, o := range c.Configs {
		o.File = keyOf(o.File)
		c.Configs[name] = o
	}
}
