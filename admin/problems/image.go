package problems

import "strings"

// onImage rewrites a hint for the OS image, which has no shell and no systemd. own is set if the hint is
// for this machine. Another one has the image too, as a rule, but nothing tells.
func onImage(hint string, own bool) string {
	if !own {
		return strings.ReplaceAll(hint, startNode, "skep os logs crashes  # once the machine is switched on and unlocked; with the packages, systemctl start skep")
	}
	command, comment, _ := strings.Cut(hint, "  #")
	switch program, _, _ := strings.Cut(command, " "); program {
	case "timedatectl":
		return "skep node-file edit  # name a time server in network.ntp, " + strings.TrimPrefix(hint, setClock)
	case "ip":
		command = "skep os network"
	case "ss": // only a container on the host's network can have a port
		command = "skep ps --filter network=host"
	case "ls":
		options, path, _ := strings.Cut(strings.TrimPrefix(command, "ls "), " ")
		command = "skep os debug alpine ls " + options + " /host" + path
	default:
		return hint
	}
	return command + "  #" + comment
}
