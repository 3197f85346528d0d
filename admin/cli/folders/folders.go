// Package folders deploys the local files of a Compose project to a swarm, whose nodes cannot read the user's disk.
//
// Each bind mount of one of the project's paths, such as ./data, becomes one of three things:
//
//   - read-only files, which "travel" with the stack: they are packed into secrets, and each node unpacks them for
//     its tasks (see package filetree).
//   - a volume of the swarm, which follows the local folder until a task writes to it. Its data is on one node, the
//     volume's "home".
//   - a bind mount, if nodes have the path.
//
// A wrong guess loses nothing. Files are mounted read-only, so a write to them fails and does not vanish, and a
// volume keeps all that is written to it. A path that has become a volume stays one. A deployment after which a
// service would no longer find its data is refused.
//
// If the file is read by the Compose Specification, its named volumes and the paths of nodes also behave as under
// Compose: the data is where the tasks are, and a missing folder is created.
//
// [Prepare] only reads. It makes a plan from the project, this machine's disk and the swarm, and rewrites the
// project to match. [Plan.Send] is called before the services are deployed, and [Plan.Fill] afterwards. In field
// names, "here" means the machine that runs the command.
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

// versionsLevel is the format level from which nodes apply a folder's edits to its volume (versions.go), and
// managers know which services share a volume (sharing.go).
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
	// source is the path on this machine, and target the path in the container. here describes the file at source.
	source, target string
	here           entry
	readOnly       bool

	kind kind
	// tree is set for asFiles, and volume for asVolume. For asBind, nodePath is the path on the nodes, and nodes are
	// the nodes that have it or are to get it.
	tree     *tree
	volume   *volume
	nodePath string
	nodes    []*node
}

// volume is a volume that stands for a folder, or for one file.
type volume struct {
	name, source string
	file         bool
	// exists is set if the swarm has the volume, and filled if the volume has also received its first files.
	exists, filled bool
	// local is set if each node has its own volume of this name, rather than the swarm having one.
	local   bool
	options map[string]string
	// size measures the first files, for a volume that has yet to get them.
	size totals
	// points are the files in it over which others are mounted.
	points []string
	// from is set if its first files come from a node's folder, and not from this machine.
	from *origin
	// created is when the swarm created it, rounded up to the next second.
	created time.Time

	// here lists the folder on this machine, and state is the home's description of the volume. obstacle is the
	// error that prevented reading one of them.
	here       listing
	state      filetree.State
	obstacle   error
	comparison comparison
	// carried has the version of the folder that goes into each service's spec. sent is set if this deployment gives
	// a service a new version.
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
	// ask asks the node that has a volume how its files compare with a local folder.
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
	if err := p.survey(ctx, levels); err != nil {
		return p, err
	}
	if !p.swarm.asked {
		return p, nil // neither the file nor the running services have mounts
	}
	if err := p.complete(ctx); err != nil {
		return nil, err
	}
	versioner{p}.warnOfBinds(ctx)
	return p, nil
}

// complete is the part of [Prepare] after the survey of the swarm: it decides, packs the files, rewrites the
// project, and checks that no data is left behind. Its only requests ask for the content of volumes.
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
		// This user may not ask the nodes for their paths, so the mounts keep what an admin's deployment made of them.
		p.Warnings = append(p.Warnings, p.KeepNodePaths(p.swarm.services)...)
	}
	for _, v := range p.volumes {
		versioner{p}.warnOfEdits(ctx, v)
	}
	return cmp.Or(dataCheck{p}.checkData(ctx), ctx.Err())
}

// findMounts lists the bind mounts of the project's paths: relative paths, paths named under x-skep, and absolute
// paths in the project's folder. It then lists the named volumes, and the paths that belong to the nodes.
func (p *Plan) findMounts() error {
	mounted := map[string]bool{}
	for i := range p.Config.Services {
		s := &p.Config.Services[i]
		for _, v := range s.Volumes {
			_, relative := p.Relative[v.Source]
			_, listed := p.Folders[v.Source]
			projectIsRoot := filepath.Dir(p.Dir) == p.Dir // every absolute path would be within it
			inProject := within(v.Source, p.Dir) && !projectIsRoot
			ofProject := relative || listed || inProject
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

// below returns path relative to dir, with slashes. It is empty for dir itself.
func below(path, dir string) string {
	rel, _ := filepath.Rel(dir, path)
	if rel == "." {
		return ""
	}
	return filepath.ToSlash(rel)
}

// key returns a name for a local path that does not depend on where the project is checked out, such as ./data or
// ~/data. Messages show it, and a volume's name and labels are made from it.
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
