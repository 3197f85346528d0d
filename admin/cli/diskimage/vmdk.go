package diskimage

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"os"
)

const (
	vmdkMagic = "KDMV"
	// vmdkDescriptorSectors is the room for the descriptor, which follows the header.
	vmdkDescriptorSectors = 20
	// A grain table has 512 entries of four bytes. A grain is a cluster.
	vmdkPerTable     = 512
	vmdkTableSectors = 4
)

// vmdkHeader is the header of a hosted sparse extent. Offsets and sizes are in sectors.
type vmdkHeader struct {
	Magic                        [4]byte
	Version, Flags               uint32
	Capacity, Grain              uint64
	Descriptor, DescriptorSize   uint64
	PerTable                     uint32
	Redundant, Directory, DataAt uint64
	Unclean                      byte
	LineEnds                     [4]byte
}

// newVMDK begins a VMDK of the type monolithicSparse. Before the grains it has two
// copies of the grain directory, each followed by all its tables.
func newVMDK(f *os.File, name string, size int64) (Disk, func() error) {
	const perTable = vmdkPerTable * clusterSize
	tables := roundUp(size, perTable) / perTable
	directory := roundUp(tables*4, sectorSize) / sectorSize
	redundant := int64(1 + vmdkDescriptorSectors)
	primary := redundant + directory + tables*vmdkTableSectors
	data := roundUp((2*primary-redundant)*sectorSize, clusterSize)
	c := newClusters(f, data)
	return c, func() error {
		head := make([]byte, data)
		_, _ = binary.Encode(head, binary.LittleEndian, vmdkHeader{
			Magic: [4]byte([]byte(vmdkMagic)), Version: 1, Flags: 3, // LineEnds and Redundant are valid
			Capacity: uint64(size / sectorSize), Grain: clusterSize / sectorSize, PerTable: vmdkPerTable,
			Descriptor: 1, DescriptorSize: vmdkDescriptorSectors, LineEnds: [4]byte{'\n', ' ', '\r', '\n'},
			Redundant: uint64(redundant), Directory: uint64(primary), DataAt: uint64(data / sectorSize),
		})
		copy(head[sectorSize:], vmdkDescriptor(name, size/sectorSize))
		for _, at := range []int64{redundant, primary} {
			fillGrainTables(head, at, at+directory, tables, c.offsets)
		}
		_, err := onZeros{f}.WriteAt(head, 0)
		return err
	}
}

// fillGrainTables fills in a directory and its tables, which begin at those sectors.
func fillGrainTables(head []byte, directory, first, tables int64, offsets map[int64]int64) {
	for n := range tables {
		binary.LittleEndian.PutUint32(head[directory*sectorSize+n*4:], uint32(first+n*vmdkTableSectors))
	}
	for grain, offset := range offsets {
		binary.LittleEndian.PutUint32(head[first*sectorSize+grain*4:], uint32(offset/sectorSize))
	}
}

func vmdkDescriptor(name string, sectors int64) string {
	return fmt.Sprintf(`# Disk DescriptorFile
version=1
encoding="UTF-8"
CID=%08x
parentCID=ffffffff
createType="monolithicSparse"

RW %d SPARSE "%s"

ddb.virtualHWVersion = "4"
ddb.adapterType = "lsilogic"
ddb.geometry.cylinders = "%d"
ddb.geometry.heads = "255"
ddb.geometry.sectors = "63"
`, rand.Uint32N(1<<32-1), sectors, name, sectors/(255*63))
}
