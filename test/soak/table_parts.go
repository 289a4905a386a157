package main

import (
	"slices"
	"strings"
)

// This file has the needs and steps that several rows of the table share.

var (
	quiet    = needs{quiet: true}
	compiler = []program{{name: "gcc", debian: "gcc libc6-dev"}} // for the race detector

	// integrationTools are the programs that test/compat and test/proxy run.
	integrationTools = append([]program{
		{name: "node", debian: "nodejs"}, {name: "npm", debian: "npm"}, {name: "curl", debian: "curl"}, {name: "openssl", debian: "openssl"},
	}, balancerPrograms...)
	balancerPrograms = []program{
		{name: "haproxy", otherPath: "/usr/sbin/haproxy", debian: "haproxy"}, {name: "nginx", otherPath: "/usr/sbin/nginx", debian: "nginx"},
	}
)

// faultNeeds adds the requirements of every test in test/faults to n.
func faultNeeds(n needs) needs {
	n.root = true
	n.programs = slices.Concat(n.programs, []program{
		{name: "mkfs.ext4", debian: "e2fsprogs"}, {name: "mount", debian: "mount"}, {name: "strace", debian: "strace"},
		{name: "ip", debian: "iproute2"}, {name: "nsenter", debian: "util-linux"},
	})
	n.files = slices.Concat(n.files, []file{
		{"/dev/loop-control", "loop devices", "Use Linux and run: modprobe loop. A container must be privileged"},
		{"/dev/fuse", "FUSE", "Use Linux and run: modprobe fuse. A container must be privileged"},
	})
	return n
}

// siteNeeds adds the requirements of every test in test/sites to n.
func siteNeeds(n needs) needs {
	wires := []program{{name: "wirefilter", debian: "vde-wirefilter"}, {name: "vde_plug", debian: "vdeplug"}}
	n.programs = slices.Concat(n.programs, wires)
	return faultNeeds(n)
}

// testDisk is space in the temporary directories of tests.
func testDisk(gigabytes float64, sizeFrom string) disk {
	return disk{gigabytes: gigabytes, dirFrom: "GOTMPDIR", sizeFrom: sizeFrom}
}

// benchDisk is space for test/bench. The figure includes the 10 GiB that test/bench requires to stay free.
func benchDisk(gigabytes float64) disk { return disk{gigabytes: gigabytes, dirFrom: "CMQ_BENCH_DIR"} }

func goRun(args string) []step { return []step{command(strings.Fields("go run " + args))} }

// These steps draw new seeds. The release check runs a few, and the search many.
var (
	// The simulator prints violations only at its end. Without --fail-fast, the end of a search would hide them.
	simulations = slices.Concat(
		goRun("./cmd/cmq sim --fail-fast --seed $SIM_SEED --seeds $SIM_CLUSTERS"),
		// Sites of one node switch most often.
		goRun("./cmd/cmq sim --fail-fast --seed $SIM_SEED --seeds $SIM_SITES --sites --nodes 1 --mode safety"),
	)
	randomNodes = []step{
		goTest{packages: []string{"./test/scenarios/random"}, tests: []string{"TestSeeds"}},
		goTest{packages: []string{"./test/cli"}, tag: "integration", tests: []string{"TestEverydayUseLosesNoMessage"}},
	}
	randomProcesses = []step{
		goTest{packages: []string{"./test/upgrade"}, tag: "soak", tests: []string{"TestRandomScriptsInMixedCluster"}},
	}
)

// allUpgrades runs all scenarios. Continuous integration runs only the main ones.
var allUpgrades = goTest{
	packages: []string{"./test/upgrade"}, tag: "integration", flags: []string{"-exec", "env CMQ_UPGRADE_SCENARIOS=all"},
}

// withFreshSeeds runs the tests of packages, and lets the property tests among them draw new seeds.
func withFreshSeeds(packages ...string) []step {
	return []step{goTest{packages: packages, brief: true, flags: []string{"-exec", "env CMQ_FRESH_SEEDS=1"}}}
}

// e2e runs one test at a time, because at the size of a soak test each cluster takes the whole machine.
func e2e(tests ...string) []step {
	return []step{goTest{packages: []string{"./test/e2e"}, tag: "integration", tests: tests, flags: []string{"-parallel", "1"}}}
}

func faults(tests ...string) []step {
	return []step{goTest{packages: []string{"./test/faults"}, tag: "faults", tests: tests}}
}

func sites(tests ...string) []step {
	return []step{goTest{packages: []string{"./test/sites"}, tag: "faults", tests: tests}}
}

func sqsClients(tests ...string) []step {
	return []step{goTest{module: "test/aws", packages: []string{"."}, tag: "integration", tests: tests}}
}

// sqsClientsDir is the directory in which the tests of test/aws install clients, and keep them for later runs.
const sqsClientsDir = "CMQ_SQS_CLIENTS=$PWD/.build/sqs-clients"

var (
	javac = program{name: "javac", debian: "default-jdk-headless"}
	maven = program{name: "mvn", debian: "maven"}
)

var micromamba = program{name: "micromamba", source: "https://mamba.readthedocs.io/en/latest/installation/micromamba-installation.html"}

var (
	curl          = program{name: "curl", debian: "curl"}
	countPrograms = []program{curl, {name: "perf", debian: "linux-perf"}, {name: "objdump", debian: "binutils"}}
)

// peerNeeds returns the requirements of a comparison with other queues.
func peerNeeds(gigabytes float64) needs {
	installer := micromamba
	installer.unless = "RABBITMQ"
	programs := []program{curl, installer, javac, maven, {name: "ip", debian: "iproute2"}, {name: "unshare", debian: "util-linux"}}
	return needs{programs: programs, disk: disk{gigabytes: gigabytes, dirFrom: "RUN"}, quiet: true}
}

// debianFile is a file that shows that a Debian package without programs is installed.
func debianFile(path, name string) file {
	return file{pattern: path, what: name, remedy: "On Debian, run: sudo apt-get install " + name}
}

var debianBoto3 = debianFile("/usr/lib/python3/dist-packages/boto3", "python3-boto3")

var helm = program{name: "helm", source: "https://helm.sh/docs/intro/install/"}

func kubernetesServer(name string) program {
	return program{name: name, source: "https://kubernetes.io/releases/download/ or conda-forge's package kubernetes-server"}
}

// containerPrograms build, run and check containers.
var containerPrograms = []program{
	{name: "podman", debian: "podman"}, {name: "runc", debian: "runc"}, {name: "iptables", debian: "iptables"},
	{name: "ip", debian: "iproute2"}, {name: "jq", debian: "jq"}, curl, {name: "python3", debian: "python3"},
	condaProgram("docker-compose", "docker-compose"),
}

// kubeletPrograms make up a Kubernetes cluster of one machine, and an S3-compatible server.
var kubeletPrograms = []program{
	helm, kubernetesServer("kube-apiserver"), kubernetesServer("kube-controller-manager"), kubernetesServer("kube-scheduler"),
	condaProgram("kubelet", "kubernetes-node"), condaProgram("kube-proxy", "kubernetes-node"),
	condaProgram("kubectl", "kubernetes-client"), condaProgram("weed", "seaweedfs"),
	{name: "etcd", debian: "etcd-server"}, {name: "containerd", debian: "containerd"}, {name: "catatonit", debian: "catatonit"},
	{name: "/usr/lib/cni/ptp", debian: "containernetworking-plugins"}, {name: "dnsmasq", debian: "dnsmasq-base"},
	{name: "openssl", debian: "openssl"},
}

func condaProgram(name, from string) program {
	return program{name: name, source: "the package " + from + " of conda-forge"}
}

// browserPrograms are Chromium, curl, and what runs the identity provider.
var browserPrograms = []program{
	{name: "chromium", debian: "chromium fonts-noto-cjk"}, curl, {name: "node", debian: "nodejs"}, {name: "npm", debian: "npm"},
}
