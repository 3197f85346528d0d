package logline

import "time"

// Task describes an ended task whose log a node has kept after removing its container. ID and Service are the IDs of the
// task and of its service. All lines of the log lie between Started and Ended.
type Task struct {
	ID, Service    string
	Slot           int `json:",omitempty"`
	Started, Ended time.Time
}
