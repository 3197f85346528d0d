// Package folders brings the folder of a Compose project along to a swarm that does not have it.
//
// Each bind mount of one of the project's paths becomes one of three things:
//
//   - files, which services only read. They travel in secrets: see package filetree.
//   - a volume of the swarm, which has this machine's files until a task writes to it.
//   - a bind mount, if nodes have the path.
//
// A wrong guess loses nothing. Files are mounted read-only, so a write to them fails and does not
// vanish, and a volume keeps all that is written to it. A path that has become a volume stays one.
// A deployment that would part a service from its data is refused.
//
// If the file is read by the Compose Specification, its named volumes and the paths of nodes get what
// they have under Compose, too: the data is where the tasks are, and a missing folder is created.
//
// [Prepare] only reads. It makes a plan from the project, this machine's disk and the swarm, and
// rewrites the project by it. [Plan.Send] comes before the services, and [Plan.Fill] after them.
package folders

import (
	"cmp"
	"context"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/docker/cli/cli/compose/types"
	"github.com/moby/moby/client"

	"skep/admin/api"
	"skep/admin/compose"
	"skep/exec/filetree"
	"skep/store/object"
)

// versionsLevel is the format level of a node that updates the volume of a folder, and knows who shares a volume.
const versionsLevel = 5

// kind is what a mount becomes. Users write these words after "as".
type kind string

const (
	asFiles  kind = "files"
	asVolume kind = "volume"
	asBind   kind = "bind"
)

// mount is a bind mount of one of the project's paths.
type mount struct {
	service *types.ServiceConfig
	// source is the path on this machine, and here what is there.
	source, target string
	here           entry
	readOnly       bool

	kind kind
	// tree is set for files, volume for a volume, and the others for a bind mount.
	tree     *tree
	volume   *volume
	nodePath string
	nodes    []*node
}

// volume is a volume that stands for a folder, or for one file.
type volume struct {
	name, source string
	file         bool
	// exists is set if the swarm has it, and filled if it waits for no files.
	exists, filled bool
	// local is set if each node has its own.
	local   bool
	options map[string]string
	// size is that of the files that it is to get.
	size totals
	// points are the files in it over which others are mounted.
	points []string
	// from is set if its first files come from a node's folder, and not from this machine.
	from *origin
	// created is when the swarm created it, rounded up to the next second.
	created time.Time

	// here is the folder on this machine, and state what the home has said of the volume. obstacle is why
	// one of them is not known.
	here       listing
	state      filetree.State
	obstacle   error
	comparison comparison
	// carried has the version in each service's spec. sent is set if this deployment changes one.
	carried map[*types.ServiceConfig]version
	sent    bool
}

// Project is a Compose project on this machine.
type Project struct {
	*compose.Project
	// Dir is its folder. File is its first Compose file, or empty for standard input.
	Dir, File string
	// Home is the user's home folder, or empty.
	Home string
	// AllowEmpty lets a service start without the data that it has now.
	AllowEmpty bool
}

// Plan says what the mounts of a project become.
type Plan struct {
	Project
	client client.APIClient
	// ask asks the home of a volume.
	ask     func(ctx context.Context, volume string, q filetree.Question) (filetree.State, error)
	swarm   swarmFacts
	mounts  []*mount
	volumes []*volume
	// named and hostPaths are the mounts that are not of the project's folder.
	named     []*named
	hostPaths []*hostPath
}

// Prepare makes the plan for a project, and rewrites the project by it. The plan is empty for a server
// that cannot take folders.
func Prepare(ctx context.Context, c client.APIClient, levels object.FormatStatus, project Project) (*Plan, error) {
	p := &Plan{Project: project, client: c}
	p.ask = p.askHome
	if levels.Highest < api.ComposeLevel {
		for _, source := range slices.Sorted(maps.Keys(p.Folders)) {
			p.warn("%s: it has no effect: the server is not Skep, or runs an earlier version", p.Folders[source].Place)
		}
		return p, nil
	}
	if err := p.findMounts(); err != nil {
		return nil, err
	}
	if err := p.survey(ctx, levels); err != nil || !p.swarm.asked {
		return p, err
	}
	if err := p.complete(ctx); err != nil {
		return nil, err
	}
	versioner{p}.warnOfBinds(ctx)
	return p, nil
}

// complete is the part of [Prepare] that asks the swarm only for the content of volumes.
func (p *Plan) complete(ctx context.Context) error {
	if err := cmp.Or(p.decide(), p.decideHostPaths(), p.decideNamed()); err != nil {
		return err
	}
	versioner{p}.compareFolders(ctx)
	if err := (packer{p}).readDisk(); err != nil {
		return err
	}
	p.rewrite()
	if p.swarm.restricted && p.Specification {
		p.Warnings = append(p.Warnings, p.KeepNodePaths(p.swarm.services)...)
	}
	for _, v := range p.volumes {
		versioner{p}.warnOfEdits(ctx, v)
	}
	return cmp.Or(dataCheck{p}.checkData(ctx), ctx.Err())
}

// findMounts lists the bind mounts of relative paths, and of absolute ones in the project's folder,
// and then the other mounts.
func (p *Plan) findMounts() error {
	mounted := map[string]bool{}
	for i := range p.Config.Services {
		s := &p.Config.Services[i]
		for _, v := range s.Volumes {
			_, relative := p.Relative[v.Source]
			_, named := p.Folders[v.Source]
			inProject := within(v.Source, p.Dir) && filepath.Dir(p.Dir) != p.Dir
			ofProject := relative || named || inProject
			isTemplate := strings.Contains(v.Source, "{{") // it names another path for each task
			if v.Type != "bind" || !ofProject || isTemplate {
				continue
			}
			here, err := look(v.Source)
			if err != nil {
				return err
			}
			if !here.special {
				mounted[v.Source] = true
				p.mounts = append(p.mounts, &mount{service: s, source: filepath.Clean(v.Source), target: v.Target, here: here, readOnly: v.ReadOnly})
			}
		}
	}
	for _, source := range slices.Sorted(maps.Keys(p.Folders)) {
		if !mounted[source] {
			p.warn("%s: it has no effect: no service mounts that path", p.Folders[source].Place)
		}
	}
	p.findNamed()
	p.findHostPaths()
	return nil
}

// within reports whether a path of this machine is dir, or below it.
func within(path, dir string) bool {
	rel, err := filepath.Rel(dir, path)
	return err == nil && filepath.IsLocal(rel)
}

// below returns the way from dir to a path within it, with slashes. It is empty for dir itself.
func below(path, dir string) string {
	rel, _ := filepath.Rel(dir, path)
	if rel == "." {
		return ""
	}
	return filepath.ToSlash(rel)
}

// key returns the name of a source that is the same on each machine with the project.
func (p *Plan) key(source string) string {
	if p.Relative[source].FromHome && p.Home != "" && within(source, p.Home) {
		return "~/" + below(source, p.Home)
	}
	rel, err := filepath.Rel(p.Dir, source)
	if _, relative := p.Relative[source]; err != nil || !relative && !filepath.IsLocal(rel) {
		return filepath.ToSlash(source)
	}
	if rel == "." || !filepath.IsLocal(rel) {
		return filepath.ToSlash(rel)
	}
	return "./" + filepath.ToSlash(rel)
}

// sourceOf is the reverse of key.
func (p *Plan) sourceOf(key string) string {
	if rest, ok := strings.CutPrefix(key, "~/"); ok {
		return filepath.Join(p.Home, rest)
	}
	if filepath.IsAbs(key) || os.IsPathSeparator(key[0]) {
		return filepath.Clean(key)
	}
	return filepath.Join(p.Dir, key)
}
