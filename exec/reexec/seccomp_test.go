package reexec

import (
	"errors"
	"testing"

	"github.com/opencontainers/runc/libcontainer/configs"
	"github.com/opencontainers/runc/libcontainer/configs/validate"
	"github.com/opencontainers/runtime-spec/specs-go"
)

func TestConvert_AcceptsAnErrnoThatTheActionDoesNotUse(t *testing.T) {
	cfg, err := convert("id", &specs.Spec{Root: &specs.Root{Path: t.TempDir()}, Linux: &specs.Linux{Seccomp: &specs.LinuxSeccomp{
		DefaultAction: specs.ActAllow, DefaultErrnoRet: new(uint(1)), Flags: []specs.LinuxSeccompFlag{},
		Syscalls: []specs.LinuxSyscall{
			{Names: []string{"reboot"}, Action: specs.ActErrno, ErrnoRet: new(uint(38))},
			{Names: []string{"clone3"}, Action: specs.ActLog, ErrnoRet: new(uint(38))},
		},
	}}})
	if err != nil {
		t.Fatal(err)
	}
	if err = validate.Validate(cfg); err != nil {
		t.Error(err)
	}
	if errno := cfg.Seccomp.Syscalls[0].ErrnoRet; errno == nil || *errno != 38 {
		t.Errorf("the rule that returns an error has the number %v", errno)
	}
}

func TestBlameSeccomp_NamesOnlyTheCallsThatTheProfileRefuses(t *testing.T) {
	const denied = "get mount id: operation not permitted"
	const start, end = "the container's seccomp profile must allow ", ", which the runtime needs to start a process: " + denied
	except := func(byDefault configs.Action, call string, action configs.Action) *configs.Seccomp {
		return &configs.Seccomp{DefaultAction: byDefault, Syscalls: []*configs.Syscall{{Name: call, Action: action}}}
	}
	for name, tt := range map[string]struct {
		profile   *configs.Seccomp
		err, want string
	}{
		"unconfined":     {err: denied, want: denied},
		"allows both":    {profile: except(configs.Allow, "reboot", configs.Errno), err: denied, want: denied},
		"refuses one":    {profile: except(configs.Allow, "statx", configs.Errno), err: denied, want: start + "statx" + end},
		"knows neither":  {profile: except(configs.Errno, "read", configs.Allow), err: denied, want: start + "statx and openat2" + end},
		"no such binary": {profile: except(configs.Errno, "read", configs.Allow), err: "file not found", want: "file not found"},
	} {
		if got := blameSeccomp(errors.New(tt.err), tt.profile); got.Error() != tt.want {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}
