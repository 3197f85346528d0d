package netconf

import (
	"cmp"
	"net/netip"
	"path/filepath"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"

	"skep/exec/containers/record"
	"skep/exec/runspec"
	"skep/store/errkind"
	"skep/store/plaintext"
)

// maxHostname is the kernel's limit, in bytes.
const maxHostname = 64

// CheckRequest rejects values that would only fail when the container starts or stops, or
// would have no effect.
func CheckRequest(req container.CreateRequest) error {
	cfg := cmp.Or(req.Config, &container.Config{})
	for _, variable := range cfg.Env {
		if variable == "" || variable[0] == '=' {
			return invalidRequest("invalid environment variable: %s: want NAME=VALUE", variable)
		}
	}
	if len(cfg.Hostname) > maxHostname {
		return invalidRequest("hostname %q is too long (maximum %d bytes)", cfg.Hostname, maxHostname)
	}
	if _, err := record.ParseSignal(cmp.Or(cfg.StopSignal, "SIGTERM")); err != nil {
		return err
	}
	if err := checkHealthConfig(cmp.Or(cfg.Healthcheck, &container.HealthConfig{})); err != nil {
		return err
	}
	return checkHostValues(cmp.Or(req.HostConfig, &container.HostConfig{}))
}

// CheckHostNames rejects names that would add lines to the files hosts and resolv.conf, also to those
// of a container that links to this one.
func CheckHostNames(cfg *container.Config, h *container.HostConfig) error {
	return cmp.Or(
		plaintext.OneLine("--hostname", cfg.Hostname), plaintext.OneLine("--domainname", cfg.Domainname), plaintext.OneLine("--add-host", h.ExtraHosts...),
		plaintext.OneLine("--dns-search", h.DNSSearch...), plaintext.OneLine("--dns-option", h.DNSOptions...))
}

func checkHealthConfig(h *container.HealthConfig) error {
	for _, d := range []struct {
		name  string
		value time.Duration
	}{{"Interval", h.Interval}, {"Timeout", h.Timeout}, {"StartPeriod", h.StartPeriod}, {"StartInterval", h.StartInterval}} {
		if d.value != 0 && d.value < container.MinimumDuration {
			return invalidRequest("%s in Healthcheck cannot be less than %s", d.name, container.MinimumDuration)
		}
	}
	if h.Retries < 0 {
		return invalidRequest("Retries in Healthcheck cannot be negative")
	}
	return nil
}

func checkHostValues(h *container.HostConfig) error {
	switch _, unnamed := h.Annotations[""]; {
	case unnamed:
		return invalidRequest("invalid Annotations: the empty string is not permitted as an annotation key")
	case h.ShmSize < 0:
		return invalidRequest("SHM size can not be less than 0")
	case h.OomScoreAdj < -1000 || h.OomScoreAdj > 1000:
		return invalidRequest("Invalid value %d, range for oom score adj is [-1000, 1000]", h.OomScoreAdj)
	}
	for _, extra := range h.ExtraHosts {
		name, ip := SplitExtraHost(extra)
		if _, err := netip.ParseAddr(ip); name == "" || err != nil && ip != HostGateway {
			return invalidRequest("invalid --add-host %q: want NAME:ADDRESS or NAME:%s", extra, HostGateway)
		}
	}
	return nil
}

// CheckRecord rejects a new container whose name or settings are invalid on any node.
func CheckRecord(r *record.Container, name string) error {
	h := &r.Host
	if err := container.ValidateRestartPolicy(h.RestartPolicy); err != nil {
		return invalidRequest("%w", err)
	}
	if h.AutoRemove && !h.RestartPolicy.IsNone() {
		return invalidRequest("can't create 'AutoRemove' container with restart policy")
	}
	if err := CheckName(strings.TrimPrefix(name, "/")); err != nil && name != "" {
		return err
	}
	for _, f := range r.Extra.Files {
		if !filepath.IsAbs(f.Target) {
			return invalidRequest("invalid file target, must be an absolute path: %s", f.Target)
		}
	}
	return runspec.Check(h)
}

func invalidRequest(format string, args ...any) error {
	return errkind.Errorf(errdefs.ErrInvalidArgument, format, args...)
}
