package logline

import "time"

// Task describes a task whose log a node has kept. No line is older than Started or newer than Ended.
type Task struct {
	ID, Service    string
	Slot           int `json:",omitempty"`
	Started, Ended time.Time
}
