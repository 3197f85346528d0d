package compose

import (
	"cmp"
	"path/filepath"
	"strings"

	"github.com/docker/cli/cli/compose/types"
)

// Build is an image that is built for a service.
type Build struct {
	// Place names the section in messages.
	Place, Image string
	// Named is set if the file names the image, which a registry may then have.
	Named bool
	// Args are the arguments of skep build, without those for secrets.
	Args []string
	// Dockerfile is what Args expect on standard input, if anything.
	Dockerfile string
	// Secrets has the file of each secret, or its key in [Project.Inline].
	Secrets map[string]string
	// Service is the name of the service, without that of the stack.
	Service string
}

// builds collects the builds of a stack.
type builds struct {
	*report
	stack     string
	top       scope
	isProject bool
	// A project has the secrets of its builds in payloads, and a stack file in secrets.
	payloads *payloads
	secrets  map[string]types.SecretConfig
	list     []Build
}

func (r *builds) addBuild(s *types.ServiceConfig, v any, at keyPath) {
	named := s.Image != ""
	s.Image = cmp.Or(s.Image, projectName(r.stack)+"-"+strings.ToLower(s.Name))
	long := section(v)
	if long == nil {
		long = map[string]any{"context": r.scalarText(v, at)}
	}
	context := text(long["context"])
	if context == "" || !r.isProject { // else it is resolved
		context = r.top.resolve(cmp.Or(context, "."))
	}
	b := Build{Place: r.places.name(at), Image: s.Image, Named: named, Args: []string{"--tag=" + s.Image}, Secrets: map[string]string{}, Service: s.Name}
	for _, key := range sortedKeys(long) {
		switch value := long[key]; key {
		case "context":
		case "dockerfile":
			name := r.scalarText(value, at.to(key))
			if absolute(context) && !absolute(name) {
				name = filepath.Join(context, name)
			}
			b.Args = append(b.Args, "--file="+name)
		case "dockerfile_inline":
			b.Args = append(b.Args, "--file=-")
			b.Dockerfile = r.scalarText(value, at.to(key))
		case "secrets":
			r.buildSecrets(b.Secrets, value, at.to(key))
		default:
			b.Args = append(b.Args, r.buildFlags(value, at.to(key))...)
		}
	}
	b.Args = append(b.Args, "--", context)
	r.list = append(r.list, b)
}

// buildFlags returns the flags for a key of build.
func (r *builds) buildFlags(v any, at keyPath) (flags []string) {
	switch key := at.key(); key {
	case "target", "network", "no_cache", "pull", "shm_size", "cache_from", "tags", "extra_hosts":
		flag := cmp.Or(map[string]string{"tags": "tag", "extra_hosts": "add-host"}[key], strings.ReplaceAll(key, "_", "-"))
		for _, item := range items(hostList(v)) {
			flags = append(flags, "--"+flag+"="+r.scalarText(item, at))
		}
	case "args", "labels", "additional_contexts":
		return r.buildPairs(v, at)
	case "cache_to", "platforms", "provenance", "sbom", "ulimits", "isolation":
		r.warnIgnored(at, "the node builds one image for its own platform, and keeps its own cache")
	default:
		if !strings.HasPrefix(key, "x-") {
			r.rejectInProject(at, "the node's builder does not support it")
		}
	}
	return flags
}

func (r *builds) buildPairs(v any, at keyPath) (flags []string) {
	flag := map[string]string{"args": "--build-arg=", "labels": "--label=", "additional_contexts": contextFlag}[at.key()]
	all, ok := pairs(v)
	if !ok {
		r.fail(at, "it must be a mapping, or a list of NAME=VALUE")
	}
	for _, name := range sortedKeys(all) {
		switch value := r.scalarText(all[name], at.to(name)); {
		case all[name] == nil:
			flags = append(flags, flag+name)
		case at.key() != "additional_contexts", strings.HasPrefix(value, serviceScheme): // see [builds.order]
			flags = append(flags, flag+name+"="+value)
		default:
			flags = append(flags, flag+name+"="+r.top.resolve(value))
		}
	}
	return flags
}

func (r *builds) buildSecrets(files map[string]string, v any, at keyPath) {
	for _, ref := range items(v) {
		name := cmp.Or(text(ref), text(section(ref)["source"]))
		file := ""
		if o := section(r.payloads.secrets[name]); o != nil {
			file = r.payloads.fileOf(o, keyPath{"secrets", name})
		} else if !r.isProject {
			file = r.secrets[name].File
		}
		if file == "" {
			r.rejectInProject(at, "a build needs the secret "+name+" from a file or a variable")
			continue
		}
		files[cmp.Or(text(section(ref)["target"]), name)] = file
	}
}
