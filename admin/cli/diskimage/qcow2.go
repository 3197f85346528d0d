package diskimage

import (
	"encoding/binary"
	"errors"
	"io"
	"os"
)

// Bits of the entries in the two tables that map a qcow2 disk to its file.
const (
	qcowOffset     = 0x00fffffffffffe00
	qcowExclusive  = 1 << 63
	qcowCompressed = 1 << 62
	qcowZero       = 1
)

const qcowMagic = 0x514649fb

var errQcow = errors.New("this qcow2 file is compressed or encrypted, or has snapshots or a backing file; use an unmodified one from 'make image'")

// qcowHeader is the header of version 3.
type qcowHeader struct {
	Magic, Version                      uint32
	Backing                             uint64
	BackingSize, ClusterBits            uint32
	Size                                uint64
	Encryption, L1Size                  uint32
	L1, Refcounts                       uint64
	RefcountClusters, Snapshots         uint32
	SnapshotsAt                         uint64
	Incompatible, Compatible, Autoclear uint64
	RefcountOrder                       uint32
}

// qcow is the disk in a qcow2 file. It adds data clusters but no tables, which is enough for
// the partition SWARM-CONFIG: the tables of the disk's first cluster cover it.
type qcow struct {
	qcowHeader
	file *os.File
}

// InFile returns the disk that a raw or qcow2 file holds, and its size.
func InFile(f *os.File) (Disk, int64, error) {
	if beginsWith(f, vmdkMagic) {
		return nil, 0, errors.New("cannot read or modify an existing VMDK; create a new one from the .img.zst with 'skep image write'")
	}
	q := &qcow{file: f}
	if err := binary.Read(io.NewSectionReader(f, 0, 512), binary.BigEndian, &q.qcowHeader); err != nil || q.Magic != qcowMagic {
		size, err := f.Seek(0, io.SeekEnd)
		return f, size, err
	}
	if q.Version != 3 || q.ClusterBits != 16 || q.RefcountOrder != 4 || q.Backing|q.Incompatible|q.Autoclear != 0 || q.Encryption|q.Snapshots != 0 {
		return nil, 0, errQcow
	}
	return q, int64(q.Size), nil
}

func (q *qcow) entry(at int64) (uint64, error) {
	var b [8]byte
	_, err := q.file.ReadAt(b[:], at)
	return binary.BigEndian.Uint64(b[:]), err
}

// locate returns where the entry of the disk's cluster n is in the file, and where the cluster
// is. Each is 0 if there is none.
func (q *qcow) locate(n int64) (entryAt, clusterAt int64, err error) {
	const perTable = clusterSize / 8
	if n/perTable >= int64(q.L1Size) {
		return 0, 0, io.EOF
	}
	table, err := q.entry(int64(q.L1) + n/perTable*8)
	if err != nil || table&qcowOffset == 0 {
		return 0, 0, err
	}
	entryAt = int64(table&qcowOffset) + n%perTable*8
	e, err := q.entry(entryAt)
	switch {
	case e&qcowCompressed != 0:
		return 0, 0, errQcow
	case e&qcowZero != 0:
		return entryAt, 0, err
	}
	return entryAt, int64(e & qcowOffset), err
}

// ReadAt implements [io.ReaderAt].
func (q *qcow) ReadAt(p []byte, at int64) (int, error) {
	return inClusters(p, at, func(part []byte, n, within int64) error {
		clear(part)
		_, cluster, err := q.locate(n)
		if err == nil && cluster != 0 {
			_, err = q.file.ReadAt(part, cluster+within)
		}
		return err
	})
}

// WriteAt implements [io.WriterAt].
func (q *qcow) WriteAt(p []byte, at int64) (int, error) {
	return inClusters(p, at, func(part []byte, n, within int64) error {
		entry, cluster, err := q.locate(n)
		if err == nil && cluster == 0 {
			cluster, err = q.allocate(entry)
		}
		if err == nil {
			_, err = q.file.WriteAt(part, cluster+within)
		}
		return err
	})
}

// allocate appends a cluster of zeros to the file, counts it, and then sets the entry.
func (q *qcow) allocate(entry int64) (cluster int64, err error) {
	const perBlock = clusterSize / 2
	end, err := q.file.Seek(0, io.SeekEnd)
	if err != nil {
		return 0, err
	}
	n := (end + clusterSize - 1) / clusterSize
	counts, err := q.entry(int64(q.Refcounts) + n/perBlock*8)
	if err != nil {
		return 0, err
	}
	if entry == 0 || counts == 0 {
		return 0, errors.New("this qcow2 file has no space left in its cluster tables; use a fresh copy of the image")
	}
	cluster = n * clusterSize
	if _, err = q.file.WriteAt(make([]byte, clusterSize), cluster); err != nil {
		return 0, err
	}
	if _, err = q.file.WriteAt([]byte{0, 1}, int64(counts)+n%perBlock*2); err != nil {
		return 0, err
	}
	_, err = q.file.WriteAt(binary.BigEndian.AppendUint64(nil, uint64(cluster)|qcowExclusive), entry)
	return cluster, err
}
