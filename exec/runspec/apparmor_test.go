package runspec_test

import (
	"testing"

	"github.com/moby/moby/api/types/container"

	"skep/exec/runspec"
)

func TestGenerate_AvoidsTheHostsAppArmorProfilesUnlessTheyAreNeeded(t *testing.T) {
	for name, c := range map[string]struct {
		host               container.HostConfig
		restricted, avoids bool
	}{
		"plain":                  {avoids: true},
		"privileged":             {host: container.HostConfig{Privileged: true}, avoids: true},
		"the host's processes":   {host: container.HostConfig{PidMode: "host"}},
		"restricted":             {restricted: true, avoids: true},
		"restricted, privileged": {restricted: true, host: container.HostConfig{Privileged: true}},
		"restricted, no seccomp": {restricted: true, host: container.HostConfig{SecurityOpt: []string{"seccomp=unconfined"}}},
		"restricted, SYS_ADMIN":  {restricted: true, host: container.HostConfig{CapAdd: []string{"sys_admin"}}},
	} {
		in := base()
		in.Host = c.host
		in.Machine.AppArmor = true
		in.Machine.RestrictsUserNamespaces = c.restricted
		in.Machine.Capabilities = in.Machine.Known
		s, _, err := runspec.Generate(in)
		if err != nil {
			t.Fatal(name, err)
		}
		if label := s.Process.ApparmorProfile; (label != "") != c.avoids {
			t.Errorf("%s: the label is %q", name, label)
		}
	}
}
