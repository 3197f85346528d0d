// Package saving gives a container that is being stopped the time to save its data.
//
// A database may need minutes for that, and few users set a timeout. A container that handles its stop signal is
// therefore not killed while it still writes to a volume or a bind mount. What it writes to its own layer, its log or
// the network does not count.
package saving
