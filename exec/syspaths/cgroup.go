package syspaths

// CgroupRoot is where cgroups are mounted. In a cgroup namespace it shows a part of the
// machine's hierarchy.
const CgroupRoot = "/sys/fs/cgroup"
