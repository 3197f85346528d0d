package oscmd

import "github.com/spf13/cobra"

// addForce adds the flag with which a user overrides the node's check of its next boot.
func addForce(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().BoolP("force", "f", false, "Reboot even if the node would be unable to rejoin its swarm or access its data afterwards")
	return cmd
}

// forceParam returns the request's parameter for that flag.
func forceParam(cmd *cobra.Command) string {
	if force, _ := cmd.Flags().GetBool("force"); force { // a command without the flag is never refused
		return "1"
	}
	return ""
}
