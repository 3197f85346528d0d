package mounts

import (
	"slices"
	"strings"

	"github.com/docker/cli/cli/compose/types"

	"skep/admin/compose"
	"skep/exec/filetree"
	"skep/store/labelspec"
	"skep/store/object"
)

// rule is a row of a table. The first row that applies decides. make reference copies the texts to docs/folders.md.
type rule[Facts any] struct {
	when, then string
	// kind returns "" if the row does not apply.
	kind func(Facts) object.MountKind
}

// row returns the rule that a mount has a kind if a condition holds.
func row[Facts any](when string, kind object.MountKind, applies func(Facts) bool) rule[Facts] {
	texts := map[object.MountKind]string{
		object.MountFiles: "read-only files", object.MountVolume: "a swarm volume",
		object.MountBind: "a bind mount on that node", object.MountLocal: "a local volume on each node",
	}
	return rule[Facts]{when: when, then: texts[kind], kind: func(f Facts) object.MountKind {
		if applies(f) {
			return kind
		}
		return ""
	}}
}

func firstMatch[Facts any](rules []rule[Facts], f Facts) (kind object.MountKind) {
	for i := 0; kind == ""; i++ { // the last row always applies
		kind = rules[i].kind(f)
	}
	return kind
}

// pathFacts decide what a path of the project becomes.
type pathFacts struct {
	mount   *Path
	earlier object.MountKind
	onNodes bool
}

func pathRules() []rule[pathFacts] {
	return []rule[pathFacts]{
		{when: "is listed under `x-skep`", then: "the kind that you set there", kind: func(f pathFacts) object.MountKind { return f.mount.chosen }},
		{when: "has been deployed before", then: "the same kind as before", kind: func(f pathFacts) object.MountKind { return f.earlier }},
		row("exists on a node, for example because you deploy on that node", object.MountBind, func(f pathFacts) bool { return f.onNodes }),
		row("is mounted with `:ro`", object.MountFiles, func(f pathFacts) bool { return f.mount.ReadOnly }),
		row("is a file, but not an empty one, a database, a log or `acme.json`", object.MountFiles, func(f pathFacts) bool {
			isFilledFile := f.mount.Here.IsFile() && !f.mount.Here.Empty
			return isFilledFile && !filetree.IsState(f.mount.Key)
		}),
		row("is a directory with files, and a global service mounts it", object.MountFiles, func(f pathFacts) bool {
			isFilledFolder := f.mount.Here.Dir && !f.mount.Here.Empty
			return isFilledFolder && isGlobal(f.mount.Service) && !f.mount.hasMountsBelow()
		}),
		row("is anything else", object.MountVolume, func(pathFacts) bool { return true }),
	}
}

// namedFacts decide what a named volume without a driver becomes.
type namedFacts struct {
	volume  *Named
	earlier object.MountKind
	// ofProject is set for a Compose project, and apart if no node can keep the volume for all of its services.
	ofProject, apart bool
}

func namedRules() []rule[namedFacts] {
	return []rule[namedFacts]{
		{when: "already exists", then: "the kind that it already is", kind: func(f namedFacts) object.MountKind { return f.earlier }},
		row("is in a Swarm stack file, and is external or mounted only by replicas", object.MountLocal, func(f namedFacts) bool {
			hasOneTask := slices.ContainsFunc(f.volume.users, compose.HasOneTask)
			return !f.ofProject && (f.volume.config.External.External || !hasOneTask)
		}),
		row("has the label `skep.local=true`", object.MountLocal, func(f namedFacts) bool { return f.volume.config.Labels[labelspec.Local] == "true" }),
		row("is listed in `skep.data.anywhere` by a service of a Swarm stack file", object.MountLocal, func(f namedFacts) bool {
			return !f.ofProject && slices.ContainsFunc(f.volume.users, func(s *types.ServiceConfig) bool {
				isAnywhere := labelspec.DataAnywhere(s.Deploy.Labels)
				return isAnywhere(f.volume.key) || isAnywhere(f.volume.Name)
			})
		}),
		row("is mounted by a service that is global, has `max_replicas_per_node`, or has replicas with a host port", object.MountLocal, func(f namedFacts) bool {
			return slices.ContainsFunc(f.volume.users, asksForSeveralNodes)
		}),
		row("is mounted by services that cannot share a node", object.MountLocal, func(f namedFacts) bool { return f.apart }),
		row("is anything else", object.MountVolume, func(namedFacts) bool { return true }),
	}
}

func isGlobal(s *types.ServiceConfig) bool { return strings.HasPrefix(s.Deploy.Mode, "global") }

func asksForSeveralNodes(s *types.ServiceConfig) bool {
	hasHostPort := slices.ContainsFunc(s.Ports, func(p types.ServicePortConfig) bool { return p.Mode == "host" && p.Published != 0 })
	needsPortPerTask := hasHostPort && !compose.HasOneTask(s)
	return isGlobal(s) || s.Deploy.Placement.MaxReplicas > 0 || needsPortPerTask
}
