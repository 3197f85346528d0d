package problems

import "strings"

// SetClock is the hint for a wrong clock, without the end of its comment.
const SetClock = "timedatectl set-ntp true  # or set the clock by NTP in another way, "

// onImage rewrites the hint of a problem for Skep's OS image. Hints are written as commands for an ordinary Linux, in
// the form "command  # comment", but the image has no shell and no systemd. onImage replaces them with skep's
// equivalents.
//
// own is set if the hint is for this machine. Another node probably runs the image too, but that is not known, so its
// hint names the commands for both cases.
func onImage(hint string, own bool) string {
	if !own {
		return strings.ReplaceAll(hint, startNode, "skep os logs crashes  # once the machine is switched on and unlocked; if Skep was installed from a package: systemctl start skep")
	}
	command, comment, _ := strings.Cut(hint, "  #")
	switch program, _, _ := strings.Cut(command, " "); program {
	case "timedatectl":
		return "skep node-file edit  # specify a time server in network.ntp, " + strings.TrimPrefix(hint, SetClock)
	case "ip":
		command = "skep os network"
	case "ss": // on the image, only a container on the host's network can occupy a port
		command = "skep ps --filter network=host"
	case "ls": // the debug container has the machine's files below /host
		options, path, _ := strings.Cut(strings.TrimPrefix(command, "ls "), " ")
		command = "skep os debug alpine ls " + options + " /host" + path
	default:
		return hint
	}
	return command + "  #" + comment
}
