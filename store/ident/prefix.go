package ident

import "strings"

// Docker takes a prefix of any length for an ID. But short names, such as db or m1, often begin some random ID, and a
// command for an object that is gone would then stop or remove another.

const (
	// LeastPrefix is the length of the shortest prefix that stands for an ID.
	LeastPrefix = 4
	// TooShort ends the error for a reference that begins an ID, but is shorter.
	TooShort = " (to use an ID, give at least 4 characters of it)"
)

// Abbreviates reports whether ref stands for id.
func Abbreviates(ref, id string) bool { return len(ref) >= LeastPrefix && strings.HasPrefix(id, ref) }
