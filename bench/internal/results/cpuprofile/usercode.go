package cpuprofile

import (
	"slices"
	"strings"
)

// The build information of a program cannot tell our dependencies from its user's, so they are listed here by
// their publishers. Tests compare the lists with the standard library and with our go.mod files.
var (
	// standardRoots has the first elements of the import paths of the standard library. The lack of a dot
	// does not identify them, because a module can be called "mystore".
	standardRoots = strings.Fields(`
		archive bufio bytes cmp compress container context crypto database debug embed encoding errors expvar
		flag fmt go hash html image index internal io iter log maps math mime net os path plugin reflect regexp
		runtime slices sort strconv strings structs sync syscall testing text time unicode unique unsafe vendor
		weak`)
	// dependencyRoots has the first elements of the import paths of this module and its dependencies.
	dependencyRoots = strings.Fields(own + `
		connectrpc.com go.etcd.io go.opentelemetry.io go.uber.org go.yaml.in golang.org gonum.org
		google.golang.org gopkg.in k8s.io pgregory.net sigs.k8s.io`)
	// dependencyOwners has the second elements of those that begin with github.com.
	dependencyOwners = strings.Fields(`
		DataDog HdrHistogram Jille KimMachineGun VictoriaMetrics aclements agnivade anishathalye antithesishq
		armon benbjohnson beorn7 cenkalti cespare cockroachdb coreos dustin fatih felixge getsentry go-logr gogo
		golang golang-jwt google gorilla grpc-ecosystem hashicorp inconshreveable jonboulle klauspost kr lni
		mattn miekg minio munnerz nats-io pandatix pbnjay pierrec pkg pmezard prometheus rogpeppe sean- sirupsen
		soheilhy spf13 stretchr tidwall tmc valyala xiang90`)
)

// isUserCode reports whether a function belongs to a package outside the standard library and our dependencies.
func isUserCode(function string) bool {
	path, _, _ := strings.Cut(function, "[") // type arguments have import paths too
	root, rest, hasSlash := strings.Cut(path, "/")
	if !hasSlash {
		var hasPackage bool
		if root, _, hasPackage = strings.Cut(path, "."); !hasPackage { // it is written in assembly or C
			return false
		}
	}
	if root == "github.com" {
		owner, _, _ := strings.Cut(rest, "/")
		return !slices.Contains(dependencyOwners, owner)
	}
	isGenerated := strings.Contains(root, ":") // by the compiler, such as "type:.eq.T"
	return !isGenerated && !slices.Contains(standardRoots, root) && !slices.Contains(dependencyRoots, root)
}
