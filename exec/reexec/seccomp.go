package reexec

import (
	"fmt"
	"slices"
	"strings"

	"github.com/opencontainers/runc/libcontainer/configs"
	"golang.org/x/sys/unix"
)

// dropUnusedErrnos removes the error numbers of actions that return none. They have no effect, but the runtime refuses
// them, and a user gets one by changing the default action of Docker's profile. The profile may be nil.
func dropUnusedErrnos(profile *configs.Seccomp) {
	if profile == nil {
		return
	}
	returnsErrno := func(a configs.Action) bool { return a == configs.Errno || a == configs.Trace }
	if !returnsErrno(profile.DefaultAction) {
		profile.DefaultErrnoRet = nil
	}
	for _, rule := range profile.Syscalls {
		if !returnsErrno(rule.Action) {
			rule.ErrnoRet = nil
		}
	}
}

// blameSeccomp adds the likely cause to the error of a process that did not start. The runtime still works for a while
// after it has loaded the container's filter, and needs system calls that an old profile does not know.
func blameSeccomp(err error, profile *configs.Seccomp) error {
	// The error has crossed a pipe from the container's init, and is only text.
	if profile == nil || !strings.Contains(err.Error(), unix.EPERM.Error()) {
		return err
	}
	refused := slices.DeleteFunc([]string{"statx", "openat2"}, func(call string) bool { return allows(profile, call) })
	if len(refused) == 0 {
		return err
	}
	return fmt.Errorf("the container's seccomp profile must allow %s, which the runtime needs to start a process: %w", strings.Join(refused, " and "), err)
}

func allows(profile *configs.Seccomp, call string) bool {
	action := profile.DefaultAction
	if i := slices.IndexFunc(profile.Syscalls, func(rule *configs.Syscall) bool { return rule.Name == call }); i >= 0 {
		action = profile.Syscalls[i].Action
	}
	return action == configs.Allow || action == configs.Log
}
