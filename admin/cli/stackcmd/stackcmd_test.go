package stackcmd

import (
	"strings"
	"testing"
)

func TestUsedVariables_AreThoseThatTheFileTakesFromThisComputer(t *testing.T) {
	const text = "image: a:${TAG:-1} $$HOME $UNSET\nenvironment: [ONE, LANG=C, 'TWO']\nenvironment:\n  THREE:\n  PATH: /bin\n"
	set := environment(strings.Fields("TAG=2 HOME=h ONE=1 TWO=2 THREE=3 LANG=l PATH=p OTHER=o"))
	if got := strings.Join(usedVariables(text, set, []string{"debug"}), " "); got != "COMPOSE_PROFILES TAG ONE TWO THREE" {
		t.Errorf("got %s", got)
	}
}
