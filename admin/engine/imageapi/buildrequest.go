package imageapi

import (
	"cmp"
	"net/http"
	"slices"

	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/registry"

	"skep/admin/engine/hostaccess"
	"skep/admin/engine/httpapi"
	"skep/exec/buildspec"
)

// withBuildKit is the version of POST /build that asks for BuildKit. It gets the same builder, and its progress as text.
const withBuildKit = "2"

// buildRequest reads the parameters of POST /build.
func buildRequest(r *http.Request) (req buildspec.Build, err error) {
	req = buildspec.Build{
		Context: r.Body, Remote: httpapi.Param(r, "remote"), Dockerfile: httpapi.Param(r, "dockerfile"),
		Target: httpapi.Param(r, "target"), Platform: httpapi.Param(r, "platform"), NoCache: httpapi.Flag(r, "nocache"), Pull: httpapi.Flag(r, "pull"),
		KeepFailed: !httpapi.Flag(r, "forcerm"), KeepSucceeded: !httpapi.Flag(r, "forcerm") && httpapi.Param(r, "rm") != "" && !httpapi.Flag(r, "rm"),
		AllowHost: func(what string) error { return hostaccess.AllowHost(r.Context(), what) },
	}
	if httpapi.Param(r, "version") == buildspec.InputsVersion {
		req.Context, req.Inputs = nil, buildspec.ReadInputs(r.Body)
	}
	if httpapi.Param(r, "version") == withBuildKit {
		req.KeepFailed, req.KeepSucceeded = false, false
	}
	for _, tag := range r.URL.Query()["t"] {
		if tag, err = NewTag(tag, ""); err != nil {
			return req, err
		}
		if tag != "" && !slices.Contains(req.Tags, tag) {
			req.Tags = append(req.Tags, tag)
		}
	}
	if req.Auths, err = httpapi.EncodedHeader[map[string]registry.AuthConfig](r, "X-Registry-Config"); err != nil {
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
		NetworkMode: container.NetworkMode(httpapi.Param(r, "networkmode")), Isolation: container.Isolation(httpapi.Param(r, "isolation")),
		ExtraHosts: r.URL.Query()["extrahosts"], SecurityOpt: r.URL.Query()["securityopt"],
	}
	h.CpusetCpus, h.CpusetMems, h.CgroupParent = httpapi.Param(r, "cpusetcpus"), httpapi.Param(r, "cpusetmems"), httpapi.Param(r, "cgroupparent")
	err := cmp.Or(jsonParam(r, "ulimits", &h.Ulimits), integers(r, map[string]*int64{
		"memory": &h.Memory, "memswap": &h.MemorySwap, "shmsize": &h.ShmSize,
		"cpushares": &h.CPUShares, "cpuperiod": &h.CPUPeriod, "cpuquota": &h.CPUQuota,
	}))
	return h, err
}

// checkClassic refuses the parameters that the node's builder does not have.
func checkClassic(r *http.Request) error {
	var outputs []any
	switch version := cmp.Or(httpapi.Param(r, "version"), "1"); {
	case slices.Contains([]string{"client-session", "upload-request"}, httpapi.Param(r, "remote")):
		return noBuildKit("a context outside of the request")
	case version != "1" && version != withBuildKit && version != buildspec.InputsVersion:
		return httpapi.Invalid("invalid version %q of the builder: want 1 or 2", version)
	case jsonParam(r, "outputs", &outputs) != nil || len(outputs) > 0:
		return noBuildKit("the parameter outputs")
	case httpapi.Param(r, "session") != "" && version != withBuildKit:
		return noBuildKit("a session")
	case httpapi.Flag(r, "squash"):
		return httpapi.Unbuilt("squashing layers is")
	}
	return nil
}

// jsonParam reads a value of the query that is JSON, if it is there.
func jsonParam[T any](r *http.Request, key string, to *T) (err error) {
	if text := httpapi.Param(r, key); text != "" && text != "null" {
		if *to, err = httpapi.ParseJSON[T]([]byte(text)); err != nil {
			return httpapi.Invalid("invalid %s: %v", key, err)
		}
	}
	return nil
}

// integers reads numbers of the query; missing ones are 0.
func integers(r *http.Request, to map[string]*int64) error {
	for key, value := range to {
		n, err := httpapi.Integer(r, key, 0)
		if err != nil {
			return err
		}
		*value = int64(n)
	}
	return nil
}

// NewTag returns the name for a new image as users write it, empty if repo is.
func NewTag(repo, tag string) (string, error) {
	if repo == "" {
		return "", nil
	}
	full, err := withTag(repo, tag)
	if err != nil {
		return "", err
	}
	named, err := reference.ParseNamed(full)
	if _, pinned := named.(reference.Digested); pinned || err != nil {
		return "", httpapi.Invalid("refusing to create a tag with a digest reference")
	}
	return reference.FamiliarString(named), nil
}
