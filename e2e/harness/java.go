package harness

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
)

// QuickJVM turns off the optimizing compiler, which costs a short program more processor time than it saves.
const QuickJVM = "-XX:TieredStopAtLevel=1"

// JavaClassPath compiles the clients in java, and returns a class path with them and the libraries of java/pom.xml.
var JavaClassPath = sync.OnceValues(func() (string, error) {
	classes, list := filepath.Join(WorkDir, "classes"), filepath.Join(WorkDir, "classpath")
	maven := exec.Command("mvn", "-q", "-B", "-f", "java/pom.xml", "dependency:build-classpath", "-Dmdep.outputFile="+list)
	maven.Env = append(os.Environ(), "MAVEN_OPTS="+QuickJVM+" "+os.Getenv("MAVEN_OPTS"))
	out, err := maven.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("mvn: %w\n%s", err, out)
	}
	jars, err := os.ReadFile(list)
	if err != nil {
		return "", err
	}
	out, err = exec.Command("javac", "-J"+QuickJVM, "-proc:none", "-cp", string(jars), "-d", classes, "java/Failover.java", "java/PayAsApp.java").CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("javac: %w\n%s", err, out)
	}
	return classes + string(os.PathListSeparator) + string(jars), nil
})
