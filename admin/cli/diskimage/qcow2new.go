package diskimage

import (
	"encoding/binary"
	"maps"
	"os"
	"slices"
)

// The first three clusters of a new qcow2 are the header, the table of the blocks of
// reference counts, and the first-level table. One cluster of each is enough for
// [maxVirtual].
const (
	qcowRefcountsAt = 1 * clusterSize
	qcowL1At        = 2 * clusterSize
	qcowDataAt      = 3 * clusterSize
)

// newQcow begins a qcow2 of version 3.
func newQcow(f *os.File, _ string, size int64) (Disk, func() error) {
	c := newClusters(f, qcowDataAt)
	return c, func() error {
		head := make([]byte, qcowDataAt)
		if err := addQcowTables(c, head[qcowL1At:]); err != nil {
			return err
		}
		if err := addQcowCounts(c, head[qcowRefcountsAt:]); err != nil {
			return err
		}
		const perL1Entry = clusterSize / 8 * clusterSize
		n, _ := binary.Encode(head, binary.BigEndian, qcowHeader{
			Magic: qcowMagic, Version: 3, ClusterBits: 16, Size: uint64(size), RefcountOrder: 4,
			L1: qcowL1At, L1Size: uint32(roundUp(size, perL1Entry) / perL1Entry), Refcounts: qcowRefcountsAt, RefcountClusters: 1,
		})
		binary.BigEndian.PutUint32(head[n:], uint32(n+4)) // the header's length
		_, err := f.WriteAt(head, 0)
		return err
	}
}

// addQcowTables appends the second-level tables and enters them in the first level.
func addQcowTables(c *clusters, l1 []byte) error {
	const perTable = clusterSize / 8
	tables := map[int64][]byte{}
	for cluster, offset := range c.offsets {
		n := cluster / perTable
		if tables[n] == nil {
			tables[n] = make([]byte, clusterSize)
		}
		binary.BigEndian.PutUint64(tables[n][cluster%perTable*8:], uint64(offset)|qcowExclusive)
	}
	for _, n := range slices.Sorted(maps.Keys(tables)) {
		offset, err := c.add(tables[n])
		if err != nil {
			return err
		}
		binary.BigEndian.PutUint64(l1[n*8:], uint64(offset)|qcowExclusive)
	}
	return nil
}

// addQcowCounts appends the blocks that count each cluster of the file once,
// including their own, and enters them in the table.
func addQcowCounts(c *clusters, table []byte) error {
	const perBlock = clusterSize / 2
	used := c.end / clusterSize
	blocks := roundUp(used, perBlock-1) / (perBlock - 1)
	for n := range blocks {
		block := make([]byte, clusterSize)
		for i := range min(perBlock, used+blocks-n*perBlock) {
			binary.BigEndian.PutUint16(block[i*2:], 1)
		}
		offset, err := c.add(block)
		if err != nil {
			return err
		}
		binary.BigEndian.PutUint64(table[n*8:], uint64(offset))
	}
	return nil
}
