package engine

import (
	"cmp"
	"net/http"
	"slices"

	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/registry"

	"skep/exec/buildspec"
)

// buildRequest reads the parameters of POST /build.
func buildRequest(r *http.Request) (req buildspec.Build, err error) {
	req = buildspec.Build{
		Context: r.Body, Remote: param(r, "remote"), Dockerfile: param(r, "dockerfile"),
		Target: param(r, "target"), Platform: param(r, "platform"), NoCache: flag(r, "nocache"), Pull: flag(r, "pull"),
		KeepFailed: !flag(r, "forcerm"), KeepSucceeded: !flag(r, "forcerm") && param(r, "rm") != "" && !flag(r, "rm"),
		AllowHost: func(what string) error { return allowHost(r.Context(), what) },
	}
	if param(r, "version") == buildspec.InputsVersion {
		req.Context, req.Inputs = nil, buildspec.ReadInputs(r.Body)
	}
	for _, tag := range r.URL.Query()["t"] {
		if tag, err = newTag(tag, ""); err != nil {
			return req, err
		}
		if tag != "" && !slices.Contains(req.Tags, tag) {
			req.Tags = append(req.Tags, tag)
		}
	}
	if req.Auths, err = encodedHeader[map[string]registry.AuthConfig](r, "X-Registry-Config"); err != nil {
		return req, err
	}
	if req.Host, err = buildHost(r); err != nil {
		return req, err
	}
	err = cmp.Or(checkClassic(r),
		jsonParam(r, "buildargs", &req.Args), jsonParam(r, "labels", &req.Labels), jsonParam(r, "cachefrom", &req.CacheFrom))
	return req, err
}

// buildHost reads the settings for the containers of RUN.
func buildHost(r *http.Request) (container.HostConfig, error) {
	h := container.HostConfig{
		NetworkMode: container.NetworkMode(param(r, "networkmode")), Isolation: container.Isolation(param(r, "isolation")),
		ExtraHosts: r.URL.Query()["extrahosts"], SecurityOpt: r.URL.Query()["securityopt"],
	}
	h.CpusetCpus, h.CpusetMems, h.CgroupParent = param(r, "cpusetcpus"), param(r, "cpusetmems"), param(r, "cgroupparent")
	err := cmp.Or(jsonParam(r, "ulimits", &h.Ulimits), integers(r, map[string]*int64{
		"memory": &h.Memory, "memswap": &h.MemorySwap, "shmsize": &h.ShmSize,
		"cpushares": &h.CPUShares, "cpuperiod": &h.CPUPeriod, "cpuquota": &h.CPUQuota,
	}))
	return h, err
}

// checkClassic refuses the parameters that the node's builder does not have.
func checkClassic(r *http.Request) error {
	var outputs []any
	switch version := cmp.Or(param(r, "version"), "1"); {
	case version == "2":
		return noBuildKit("version 2 of the builder")
	case version != "1" && version != buildspec.InputsVersion:
		return invalid("invalid version %q of the builder: want 1", version)
	case jsonParam(r, "outputs", &outputs) != nil || len(outputs) > 0:
		return noBuildKit("the parameter outputs")
	case param(r, "session") != "":
		return noBuildKit("a session")
	case flag(r, "squash"):
		return unbuilt("squashing layers is")
	}
	return nil
}

// jsonParam reads a value of the query that is JSON, if it is there.
func jsonParam[T any](r *http.Request, key string, to *T) (err error) {
	if text := param(r, key); text != "" && text != "null" {
		if *to, err = parseBody[T]([]byte(text)); err != nil {
			return invalid("invalid %s: %v", key, err)
		}
	}
	return nil
}

// integers reads numbers of the query; missing ones are 0.
func integers(r *http.Request, to map[string]*int64) error {
	for key, value := range to {
		n, err := integer(r, key, 0)
		if err != nil {
			return err
		}
		*value = int64(n)
	}
	return nil
}

// newTag returns the name for a new image as users write it, empty if repo is.
func newTag(repo, tag string) (string, error) {
	if repo == "" {
		return "", nil
	}
	full, err := withTag(repo, tag)
	if err != nil {
		return "", err
	}
	named, err := reference.ParseNamed(full)
	if _, pinned := named.(reference.Digested); pinned || err != nil {
		return "", invalid("refusing to create a tag with a digest reference")
	}
	return reference.FamiliarString(named), nil
}
