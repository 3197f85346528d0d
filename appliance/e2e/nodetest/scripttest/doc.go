// Package scripttest runs txtar scripts against the real nodes of package nodetest. It defines
// the commands of the scripts, and checks that each script shows what `skep status` says about
// its faults.
package scripttest
