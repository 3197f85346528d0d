package api

// Usage is a reading of the counters of a task's container. A client computes the load on the CPUs
// from two of them, so a node keeps nothing between requests.
type Usage struct {
	// At is the time on the task's node, in Unix milliseconds.
	At int64
	// CPUSeconds counts from the start of the container.
	CPUSeconds float64
	// MemoryBytes leaves out the caches that the kernel can free.
	MemoryBytes uint64
	MemoryLimit uint64 `json:",omitempty"`
}

// Usages holds readings by the IDs of their tasks.
type Usages map[string]Usage
