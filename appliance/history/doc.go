// Package history has the parts that answer "why was the site slow last night?": package usage records CPU, memory,
// I/O and requests, and package timeline records events. Both store in a ring file, and use gather to ask the nodes.
//
// The history only observes. Only the wiring in package appliance imports these packages, so no decision about tasks
// or data can depend on them, and none of their errors stops a node.
package history
