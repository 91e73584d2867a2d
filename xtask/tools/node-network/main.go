// Command node-network connects the test node that runs real containers to the control plane. The
// node's network namespace is isolated, so traffic in both directions uses Unix sockets.
//
// On the host, it forwards connections from SOCKET to the API server at ADDRESS:
//
//	node-network -serve-api SOCKET -api ADDRESS
//
// In the node's namespace, it runs CoreDNS, forwards connections from pods to the API server, and
// serves an HTTP CONNECT proxy through which the API server reaches the node:
//
//	node-network -api-socket SOCKET -proxy SOCKET [CoreDNS flags]
package main

import (
	"flag"
	"log"
	"net"

	"github.com/coredns/coredns/core/dnsserver"
	"github.com/coredns/coredns/coremain"

	_ "github.com/coredns/coredns/plugin/bind"
	_ "github.com/coredns/coredns/plugin/errors"
	_ "github.com/coredns/coredns/plugin/kubernetes"
	_ "github.com/coredns/coredns/plugin/ready"
)

func main() {
	serveAPI := flag.String("serve-api", "", "Unix socket to listen on and forward to the API server")
	apiSocket := flag.String("api-socket", "", "Unix socket through which the API server is reached")
	api := flag.String("api", "10.96.0.1:443", "address of the API server")
	proxy := flag.String("proxy", "", "Unix socket of the HTTP CONNECT proxy into the namespace")
	flag.Parse()
	if *serveAPI != "" {
		forward(listen("unix", *serveAPI), "tcp", *api)
		return
	}
	go forward(listen("tcp", *api), "unix", *apiSocket)
	go serveProxy(listen("unix", *proxy))
	dnsserver.Directives = []string{"bind", "errors", "ready", "kubernetes"}
	coremain.Run()
}

func listen(network, address string) net.Listener {
	listener, err := net.Listen(network, address)
	if err != nil {
		log.Fatal(err)
	}
	return listener
}
