package declarativetest

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestAnsible_SecondRunChangesNothing(t *testing.T) {
	m := newMachine(t, "ansible")
	play := func(book, release string) string {
		t.Helper()
		return m.run("ansible-playbook", "--diff", "-i", "localhost,", "-c", "local", "-e", "release="+release, "-e", "address="+m.node.Addr.String(),
			"-e", "ansible_python_interpreter="+filepath.Join(m.clients, "bin", "python"), book)
	}
	running := []string{"app-plain", "app-full", "app-host", "app-web", "app-web", "app-agent", "app_site"}
	for _, release := range []string{"1", "2"} {
		play("present.yml", release)
		before := m.settled(running...)
		m.prints(release, "app-full", "echo $RELEASE")
		m.prints("secret "+release+" config "+release, "app-web", "echo $(cat /run/secrets/word /etc/app.conf)")
		m.prints(release, "app_site", "echo $RELEASE")
		if out := play("present.yml", release); !strings.Contains(out, " changed=0 ") {
			t.Errorf("the second run of release %s changes something:\n%s", release, out)
		}
		// The command line sends back what it has read, with the defaults that Ansible left out.
		m.docker.Run("service", "scale", "-d", "app-web=2", "app_site=1")
		if after := m.settled(running...); !slices.Equal(before, after) {
			t.Errorf("the second run of release %s replaced containers: %v, then %v", release, before, after)
		}
	}
	play("absent.yml", "2")
	m.empty()
	if out := play("absent.yml", "2"); !strings.Contains(out, " changed=0 ") {
		t.Errorf("the second removal changes something:\n%s", out)
	}
}
