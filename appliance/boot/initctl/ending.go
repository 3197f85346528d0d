package initctl

import "os"

// handOverFile tells the first process that the node needs more time. The signal that ends the node has no reply.
const handOverFile = Dir + "/hands-over"

// Ending is called by the node after the signal. Until it calls done, [HandsOver] is true.
func Ending() (done func()) {
	_ = os.WriteFile(handOverFile, nil, 0o600) // without it, the node has less time
	return func() { _ = os.Remove(handOverFile) }
}

// HandsOver reports whether the node is still handing its volumes over.
func HandsOver() bool {
	_, err := os.Stat(handOverFile)
	return err == nil
}
