// Package devicespec decides which devices of the Container Device Interface (CDI) a request
// means: that of docker run --gpus, or of --device with a name such as nvidia.com/gpu=0.
//
// The scheduler and the node use the same decision, so a task is placed only where its container
// can be created. The package does no I/O: exec/cdi reads a node's files.
package devicespec
