package cli

import (
	"strings"
	"testing"

	"skep/admin/cli/examples"
	"skep/store/needs"
)

func TestExamples_EverydayCommandsHaveOne(t *testing.T) {
	all := byPath(skepTree(t))
	for _, path := range []string{
		"status", "status ack", "stats", "dashboard", "audit", "notify add", "network check",
		"stack deploy", "stack diff", "stack history", "stack logs", "stack rollback", "stack run",
		"service rebalance", "secret update", "config update",
		"http enable", "http ls", "http logs", "http renew", "address add",
		"volume ls", "volume update", "volume move", "volume promote", "volume cp",
		"volume backup", "volume backups", "volume verify", "volume restore",
		"backup", "restore", "swarm backup enable", "credentials add", "credentials revoke",
		"config check", "node-file edit", "node-file apply", "os update", "image write",
	} {
		if cmd := all["skep "+path]; cmd == nil || cmd.Example == "" {
			t.Errorf("skep %s has no example: add one to package examples", path)
		}
	}
}

// No command is run.
func TestExamples_AreAcceptedByTheirCommands(t *testing.T) {
	needs.Slow(t)
	for path, lines := range examples.All() {
		for _, line := range lines {
			cmd, rest, err := skepTree(t).Traverse(arguments(line)[1:]) // a new tree, because flags keep their values
			if err != nil || cmd.CommandPath() != "skep "+path || !strings.HasPrefix(line, "skep ") {
				t.Errorf("%s: not an example of skep %s: %v", line, path, err)
				continue
			}
			if err = cmd.ParseFlags(rest); err != nil {
				t.Errorf("%s: %v", line, err)
				continue
			}
			for _, wrong := range []error{cmd.ValidateArgs(cmd.Flags().Args()), cmd.ValidateRequiredFlags(), cmd.ValidateFlagGroups()} {
				if wrong != nil {
					t.Errorf("%s: %v", line, wrong)
				}
			}
		}
	}
}
