// Package walktest tests Skep with a simulated operator who acts at random. The operator types the manual's commands
// and follows the hints of "skep status", while machines lose power, are cut off, fill up and return with an older
// disk. One such run, determined by a seed, is a walk. Oracles are the checks that Skep keeps its promises meanwhile,
// above all that no acknowledged write to a volume is lost.
//
// The package imports nothing of Skep. It sees what a user sees: the output of commands, the API, and the files on
// the disks. The tasks are writers, which append numbered records to their volume and report each (ledger.go). A
// [World] has the machines: real nodes in this package's tests, and simulated ones in package simtest below it.
//
// A walk is a series of episodes. Each episode draws its steps from a random part of the table in steps.go, and ends
// with the step mend, which repairs all machines and follows the hints. The oracles in oracles.go judge the outcome.
// To add a command, a fault or an oracle, add a row to one of these tables.
//
// On real nodes a walk can begin with the previous release. Its first episode is then the upgrade, which upgrades.go
// describes.
//
// The walk of a project is a second kind, for real nodes only. Its operator edits, breaks, deploys and rolls back the
// Compose project in the folder project, and no machine loses data. Its steps are in projectsteps.go, and its oracles
// in projectoracles.go and arrival.go. A third kind, in package ruletest, compares Skep with a model of the rules of
// a deploy.
//
// A seed fixes the choice of steps, but not the timing of the nodes. A failure therefore prints the [Script] that was
// run, which can be replayed in either world.
package walktest
