apiVersion: v2
name: lws
description: A stand-in with the object names, the selector and the values of upstream's chart
version: 1.0.0
