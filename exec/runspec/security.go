package runspec

import (
	"cmp"
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/profiles/seccomp"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"skep/exec/syspaths"
	"skep/store/errkind"
)

func upper(s string) string { return strings.ToUpper(s) }

// secure applies the security options and the defaults.
func (in *Input) secure(s *specs.Spec) error {
	profile := ""
	s.Linux.MaskedPaths, s.Linux.ReadonlyPaths = in.Machine.Paths(&in.Host)
	for _, opt := range in.Host.SecurityOpt {
		key, val := securityOption(opt)
		switch key {
		case "no-new-privileges":
			on, err := strconv.ParseBool(val)
			if val != "" && err != nil {
				return errkind.Errorf(errdefs.ErrInvalidArgument, "invalid --security-opt 2: %q", opt)
			}
			s.Process.NoNewPrivileges = val == "" || on
		case "seccomp":
			profile = val
		case "writable-cgroups":
			on, err := strconv.ParseBool(cmp.Or(val, "true"))
			if err != nil {
				return errkind.Errorf(errdefs.ErrInvalidArgument, "invalid --security-opt 2: %q", opt)
			}
			if on {
				writableCgroups(s)
			}
		case "label", "apparmor", "systempaths":
			// Check has accepted only values that switch SELinux or AppArmor off, which
			// the node does not use. Machine.Paths applies systempaths.
		default:
			return errkind.Errorf(errdefs.ErrInvalidArgument, "invalid --security-opt 2: %q", opt)
		}
	}
	in.avoidHostProfiles(s.Process, profile)
	if in.Host.Privileged && profile == "" {
		return nil
	}
	return filter(s, profile)
}

func isDefaultSeccomp(profile string) bool {
	return profile == "" || profile == "builtin" || profile == "default"
}

// filter sets the container's seccomp profile.
func filter(s *specs.Spec, profile string) (err error) {
	switch profile {
	case "unconfined":
		return nil
	case "", "builtin", "default":
		s.Linux.Seccomp, err = seccomp.GetDefaultProfile(s)
	default:
		s.Linux.Seccomp, err = seccomp.LoadProfile(profile, s)
	}
	if err != nil {
		return errkind.Errorf(errdefs.ErrInvalidArgument, "%w", err)
	}
	if s.Linux.Seccomp == nil || !isDefaultSeccomp(profile) {
		return nil
	}
	closeSocketcall(s.Linux.Seccomp)
	return nil
}

// closeSocketcall closes the ways around the profile's ban on AF_VSOCK and AF_ALG: the
// node's own API may listen on AF_VSOCK. The profile keeps only the native architecture, so
// that system calls of others (ia32, x32) are rejected. That also reduces the filter to a
// third, which every start and exec has to load.
func closeSocketcall(p *specs.LinuxSeccomp) {
	p.Architectures = native()
	for i := range p.Syscalls {
		p.Syscalls[i].Names = slices.DeleteFunc(slices.Clone(p.Syscalls[i].Names), func(n string) bool { return n == "socketcall" })
	}
	p.Syscalls = slices.DeleteFunc(p.Syscalls, func(c specs.LinuxSyscall) bool { return len(c.Names) == 0 })
	eperm := uint(unix.EPERM)
	p.Syscalls = append(p.Syscalls, specs.LinuxSyscall{
		Names: []string{"socketcall"}, Action: specs.ActErrno, ErrnoRet: &eperm,
	})
}

func native() []specs.Arch {
	switch runtime.GOARCH {
	case "amd64":
		return []specs.Arch{specs.ArchX86_64}
	case "arm64":
		return []specs.Arch{specs.ArchAARCH64}
	}
	panic(fmt.Sprintf("no seccomp architecture for %s", runtime.GOARCH))
}

func writableCgroups(s *specs.Spec) {
	for i, m := range s.Mounts {
		if m.Type == "cgroup" {
			s.Mounts[i].Options = append([]string{"rw"}, slices.DeleteFunc(slices.Clone(m.Options), func(o string) bool { return o == "ro" })...)
		}
	}
}

// Paths returns the paths that a container cannot read, and those that it cannot write: the
// request's, or else the defaults.
func (m *Machine) Paths(h *container.HostConfig) (masked, readOnly []string) {
	if h.Privileged || slices.ContainsFunc(h.SecurityOpt, func(opt string) bool {
		key, value := securityOption(opt)
		return key == "systempaths" && value == "unconfined"
	}) {
		return nil, nil
	}
	masked, readOnly = h.MaskedPaths, h.ReadonlyPaths
	if masked == nil {
		masked = append(syspaths.MaskedPaths(), m.Masked...)
	}
	if readOnly == nil {
		readOnly = syspaths.ReadonlyPaths()
	}
	return masked, readOnly
}
