package buildkitapi

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/go-units"
	control "github.com/moby/buildkit/api/services/control"
	gateway "github.com/moby/buildkit/frontend/gateway/pb"
	"github.com/moby/buildkit/solver/pb"
	"github.com/moby/moby/api/types/container"

	"skep/admin/engine/hostaccess"
	"skep/admin/engine/httpapi"
	"skep/exec/buildspec"
)

// buildx passes the flags of "docker build" as a map of strings, the options of BuildKit's Dockerfile front end: for
// example "target", "build-arg:NAME" and "context:NAME". This file translates them into a [buildspec.Build] for the
// node's own builder, and refuses or warns of those that the builder does not support.

// gatewayPlaceholder stands for host-gateway in --add-host. buildx replaces that word with an address that the worker
// announces, but the real gateway depends on the build's network. The node therefore announces this address, which no
// host has (RFC 6666), and turns it back into host-gateway.
const gatewayPlaceholder = "100::1"

// uploadPrefix begins the URL of a context that the client reads from its standard input.
const uploadPrefix = "http://buildkit-session/"

// request is a build as the options of the Dockerfile front end describe it.
type request struct {
	buildspec.Build
	// inputs are the named contexts that are images or URLs. upload is the URL of a context that the client sends.
	inputs   []buildspec.Input
	upload   string
	warnings []string
}

// newRequest translates the two calls of a build: solve (Control.Solve) has the outputs and caches, and call
// (LLBBridge.Solve) has the options.
func newRequest(solve *control.SolveRequest, call *gateway.SolveRequest, from buildspec.Client) (*request, error) {
	options := call.GetFrontendOpt()
	r := &request{Build: buildspec.Build{
		Args: map[string]*string{}, Labels: map[string]string{},
		Session: &buildspec.Session{
			Client: from, Context: "context", Dockerfile: "dockerfile", Folders: map[string]string{}, Results: map[string]string{},
			Unsaved: len(solve.GetExporters()) == 0,
		},
	}}
	var err error
	r.Tags, err = exportedTags(solve)
	if err = cmp.Or(err, checkSolve(solve), checkFrontend(call)); err != nil {
		return nil, err
	}
	for _, key := range slices.Sorted(maps.Keys(options)) {
		if kind, name, ok := strings.Cut(key, ":"); ok {
			err = r.setNamed(kind, name, options[key], call.GetFrontendInputs())
		} else {
			err = r.set(key, options[key])
		}
		if err != nil {
			return nil, err
		}
	}
	if options["context"] != "" && options["dockerfilekey"] == "" {
		r.Session.Dockerfile = "" // the context is an archive or a URL, and the Dockerfile is inside it
	}
	r.importCaches(solve.GetCache().GetImports())
	return r, nil
}

// checkFrontend refuses a call that is not a plain build of a Dockerfile.
func checkFrontend(call *gateway.SolveRequest) error {
	switch source := call.GetFrontendOpt()["source"]; {
	case call.GetFrontendOpt()["requestid"] != "":
		return unsupported("--check or --call")
	case call.GetFrontendInputs()["context"] != nil:
		return unsupported("a context that is a Git repository or another target")
	case call.GetFrontend() == "dockerfile.v0":
		// BuildKit's built-in Dockerfile front end is the usual case.
	case call.GetFrontend() == "":
		return unsupported("a build without a local Dockerfile")
	case !buildspec.IsDockerfileSyntax(source):
		return unsupported("the front end " + cmp.Or(source, call.GetFrontend()))
	}
	return nil
}

// set applies one option. BuildKit ignores options that it does not know, and newer clients rely on that: if an
// option matters, they also demand a capability for it. So an unknown option is a warning, and an unknown capability
// an error.
func (r *request) set(key, value string) error {
	switch key {
	case "filename":
		r.Dockerfile = value
	case "target":
		r.Target = value
	case "platform":
		r.Platform = value
	case "image-resolve-mode":
		r.Pull = value == pb.AttrImageResolveModeForcePull
	case "no-cache":
		r.NoCache = value == "" // otherwise the value lists the stages
		r.Session.NoCacheStages = strings.Split(value, ",")
	case "context":
		r.Session.Context = ""
		if strings.HasPrefix(value, uploadPrefix) {
			r.upload = value
		} else {
			r.Remote = value
		}
	case "frontend.caps":
		for name := range strings.SplitSeq(value, ",") {
			if strings.TrimSuffix(name, "+forward") != "moby.buildkit.frontend.contexts" {
				return unsupported("the capability " + name)
			}
		}
	case "multi-platform", "contextsubdir":
		return unsupported("the option " + key)
	case "dockerfilekey", "source", "cmdline", "cache-imports", "cache-from": // read elsewhere
	default:
		return r.setHost(key, value)
	}
	return nil
}

// setHost takes an option for the containers of RUN.
func (r *request) setHost(key, value string) (err error) {
	h := &r.Host
	numbers := map[string]*int64{
		"shm-size": &h.ShmSize, "memory": &h.Memory, "memswap": &h.MemorySwap,
		"cpushares": &h.CPUShares, "cpuperiod": &h.CPUPeriod, "cpuquota": &h.CPUQuota,
	}
	texts := map[string]*string{"cgroup-parent": &h.CgroupParent, "cpusetcpus": &h.CpusetCpus, "cpusetmems": &h.CpusetMems}
	switch {
	case numbers[key] != nil:
		*numbers[key], err = strconv.ParseInt(value, 10, 64)
	case texts[key] != nil:
		*texts[key] = value
	case key == "force-network-mode":
		h.NetworkMode = container.NetworkMode(value)
	case key == "add-hosts":
		for host := range strings.SplitSeq(value, ",") {
			name, address, _ := strings.Cut(host, "=")
			if address == gatewayPlaceholder {
				address = "host-gateway"
			}
			h.ExtraHosts = append(h.ExtraHosts, name+":"+address)
		}
	case key == "ulimit":
		h.Ulimits, err = parseUlimits(value)
	default:
		r.warnOfOption(key)
	}
	if err != nil {
		return httpapi.Invalid("invalid %s: %v", key, err)
	}
	return nil
}

func parseUlimits(list string) (all []*container.Ulimit, err error) {
	for text := range strings.SplitSeq(list, ",") {
		limit, err := units.ParseUlimit(text)
		if err != nil {
			return nil, err
		}
		all = append(all, limit)
	}
	return all, nil
}

// setNamed takes an option of the form KIND:NAME.
func (r *request) setNamed(kind, name, value string, results map[string]*pb.Definition) error {
	switch kind {
	case "build-arg":
		if strings.HasPrefix(name, "constraint:") || strings.HasPrefix(name, "affinity:") {
			return httpapi.Invalid("buildx cannot choose a node of the pool: use 'skep build' for --build-arg %s", name)
		}
		r.Args[name] = &value
	case "label":
		r.Labels[name] = value
	case "context":
		return r.addContext(name, value, results)
	case "attest":
		// Clients add this one by themselves, for builders that can keep it.
		if byDefault := name == "provenance" && strings.Contains(value, "inline-only=true"); !byDefault {
			return unsupported("an attestation of the type " + name)
		}
	case "local-sessionid", "sharedkey": // read by the type client
	case "vcs", "input", "input-metadata": // metadata that the builder does not need
	default:
		r.warnOfOption(kind + ":" + name)
	}
	return nil
}

// addContext adds a named context (--build-context). It is a folder of the client, an image, the result of another
// target of buildx bake, or a URL.
func (r *request) addContext(name, value string, results map[string]*pb.Definition) error {
	switch scheme, rest, _ := strings.Cut(value, ":"); scheme {
	case "local":
		r.Session.Folders[name] = rest
	case "docker-image":
		r.inputs = append(r.inputs, buildspec.Input{Kind: buildspec.ImageContext, Name: name, Data: strings.NewReader(strings.TrimPrefix(rest, "//"))})
	case "input":
		id, ok := resultIn(results[rest])
		if !ok {
			return unsupported("a Git repository as the context " + name)
		}
		r.Session.Results[name] = id
	case "oci-layout":
		return unsupported("oci-layout:// as the context " + name)
	default:
		r.inputs = append(r.inputs, buildspec.Input{Kind: buildspec.URLContext, Name: name, Data: strings.NewReader(value)})
	}
	if len(r.inputs)+len(r.Session.Folders)+len(r.Session.Results) > buildspec.MaxInputs {
		return httpapi.Invalid("more than %d named contexts", buildspec.MaxInputs)
	}
	return nil
}

// importCaches takes --cache-from. As with BuildKit, a cache that cannot be used only costs time.
func (r *request) importCaches(all []*control.CacheOptionsEntry) {
	for _, e := range all {
		if e.GetType() == "registry" {
			r.CacheFrom = append(r.CacheFrom, e.GetAttrs()["ref"])
		} else {
			r.warnings = append(r.warnings, fmt.Sprintf("--cache-from type=%s is ignored: the node's builder supports only images as cache sources", e.GetType()))
		}
	}
}

func (r *request) warnOfOption(key string) {
	r.warnings = append(r.warnings, fmt.Sprintf("the option %.80q of buildx has no effect on the node's builder", key))
}

// complete adds the parts that depend on the caller: the check of its rights, and the contexts that are read from it.
// It also gives the client the name of the image, which is a part of [client.Key].
func (r *request) complete(ctx context.Context, from *client) {
	if len(r.Tags) > 0 {
		from.repository = r.Tags[0][:strings.LastIndexByte(r.Tags[0], ':')]
	}
	r.AllowHost = func(what string) error { return hostaccess.AllowHost(ctx, what) }
	r.Inputs = func(yield func(buildspec.Input, error) bool) {
		for _, in := range r.inputs {
			if !yield(in, nil) {
				return
			}
		}
		switch {
		case r.upload != "":
			archive := from.download(ctx, r.upload)
			defer archive.Close()
			yield(buildspec.Input{Kind: buildspec.MainContext, Data: archive}, nil)
		case r.Remote != "":
			yield(buildspec.Input{Kind: buildspec.MainContext}, nil) // the builder downloads it
		}
	}
}
