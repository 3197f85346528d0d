package diskimage

import "os"

// clusterSize is the unit in which qcow2 and VMDK files grow, in bytes.
const clusterSize = 1 << 16

// clusters is a disk in a new file that holds only the clusters that were written,
// in that order. The format adds its tables when the disk is complete.
type clusters struct {
	file *os.File
	// offsets maps the number of a cluster of the disk to its offset in the file.
	offsets map[int64]int64
	// end is the offset for the next cluster.
	end int64
}

// newClusters begins a disk whose first cluster goes to an offset of the file.
func newClusters(f *os.File, first int64) *clusters {
	return &clusters{file: f, offsets: map[int64]int64{}, end: first}
}

// inClusters calls do for each part of p that lies in one cluster of a disk.
func inClusters(p []byte, at int64, do func(part []byte, cluster, within int64) error) (n int, err error) {
	for n < len(p) {
		cluster, within := (at+int64(n))/clusterSize, (at+int64(n))%clusterSize
		part := p[n:min(len(p), n+int(clusterSize-within))]
		if err := do(part, cluster, within); err != nil {
			return n, err
		}
		n += len(part)
	}
	return n, nil
}

// ReadAt implements [io.ReaderAt].
func (c *clusters) ReadAt(p []byte, at int64) (int, error) {
	return inClusters(p, at, func(part []byte, cluster, within int64) (err error) {
		clear(part)
		if offset, ok := c.offsets[cluster]; ok {
			_, err = c.file.ReadAt(part, offset+within)
		}
		return err
	})
}

// WriteAt implements [io.WriterAt].
func (c *clusters) WriteAt(p []byte, at int64) (int, error) {
	return inClusters(p, at, func(part []byte, cluster, within int64) (err error) {
		if offset, ok := c.offsets[cluster]; ok {
			_, err = c.file.WriteAt(part, offset+within)
			return err
		}
		whole := make([]byte, clusterSize)
		copy(whole[within:], part)
		c.offsets[cluster], err = c.add(whole)
		return err
	})
}

// add appends a cluster to the file and returns its offset.
func (c *clusters) add(cluster []byte) (int64, error) {
	offset := c.end
	c.end += clusterSize
	_, err := c.file.WriteAt(cluster, offset)
	return offset, err
}
