package runspec

import (
	"slices"

	"github.com/opencontainers/runtime-spec/specs-go"
)

// When an unconfined process executes a program, AppArmor attaches the profile for that program's path. It does so in
// a container too, so the host's profile for /usr/sbin/rsyslogd would confine an image's rsyslogd. The kernel searches
// only the policy namespace of the process. Containers therefore run unconfined in a namespace without profiles.

// appArmorLabel is the unconfined profile of the policy namespace "skep", which exec/reexec creates.
const appArmorLabel = ":skep:unconfined"

// avoidHostProfiles puts the container into that namespace, unless it may depend on the host's profiles.
func (in *Input) avoidHostProfiles(p *specs.Process, seccompProfile string) {
	// The host's confined programs accept signals only from the host's own unconfined profile, and programs that are
	// started with nsenter expect their profiles.
	managesHost := in.Host.PidMode.IsHost()
	// Where user namespaces are restricted, only the host's profiles permit them. The default seccomp profile forbids
	// them anyway without CAP_SYS_ADMIN.
	mayUnshare := in.Host.Privileged || !isDefaultSeccomp(seccompProfile) || slices.Contains(p.Capabilities.Bounding, "CAP_SYS_ADMIN")
	needsPermission := in.Machine.RestrictsUserNamespaces && mayUnshare
	if in.Machine.AppArmor && !managesHost && !needsPermission {
		p.ApparmorProfile = appArmorLabel
	}
}
