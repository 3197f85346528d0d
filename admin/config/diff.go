package config

import (
	"reflect"
)

// Effect says when a change to a key of the node file takes effect on a running node.
type Effect int

// The effects.
const (
	AtOnce    Effect = iota + 1
	AtRestart        // of the node's process
	AtReboot
	AtReset      // by skep os reset
	AtFirstSwarm // only on a node that has never been in a swarm
	WhileStopped // a running node refuses the change
)

// Change is a key in which two configurations differ.
type Change struct {
	Key    string
	Effect Effect
}

// Diff returns the keys in which two configurations differ. Keys that share the effect of their
// section are reported as that section.
func Diff(from, to *Config) []Change { return diff("", from.fields(), to.fields()) }

// diff compares the keys of one section. from and to come from the same declarations, so they have the same keys in
// the same order.
func diff(section string, from, to []field) (all []Change) {
	for i, f := range from {
		key := join(section, f.name)
		switch {
		case f.effect == 0: // a section whose keys each declare their own effect
			all = append(all, diff(key, f.value.fields, to[i].value.fields)...)
		case !reflect.DeepEqual(f.value.variable, to[i].value.variable):
			all = append(all, Change{Key: key, Effect: f.effect})
		}
	}
	return all
}
