package declarativetest

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestOpenTofu_SecondPlanIsEmpty(t *testing.T) {
	m := newMachine(t, "tofu")
	m.docker.Run("swarm", "init", "--advertise-addr", m.node.Addr.String())
	m.run("tofu", "init", "-no-color", "-plugin-dir", filepath.Join(m.clients, "plugins"))
	for _, release := range []string{"1", "2"} {
		m.run("tofu", "apply", "-no-color", "-auto-approve", "-var", "release="+release)
		m.settled("app-plain", "app-full", "app-host", "app-web", "app-web", "app-agent")
		m.prints(release+" upload", "app-full", "echo $RELEASE $(cat /etc/uploaded)")
		m.prints("secret "+release+" config "+release, "app-web", "echo $(cat /run/secrets/word /etc/app.conf)")
		if out := m.run("tofu", "plan", "-no-color", "-var", "release="+release); !strings.Contains(out, "No changes.") {
			t.Errorf("the second plan of release %s is not empty:\n%s", release, out)
		}
	}
	m.run("tofu", "destroy", "-no-color", "-auto-approve", "-var", "release=2")
	m.empty()
}
