#!/usr/bin/env python3
"""Installs a Kubernetes control plane, the kubelet, kubectl and Helm for tests/kubernetes: kubernetes.py FOLDER.

These are conda-forge's builds for amd64. They need only the C library, so their dependencies are left out.
"""
import conda_forge

BUILDS = {
    "etcd ==3.4.16 ha8f183a_0": "0ecaf7feef2caa0eb0d9f7fb5054c40a54d269167020ec870f8697617361e8a4",
    "kubernetes-client ==1.34.3 h6950dcc_0": "1d64241b9bc5bd6513094543b98e19ce80918b9df392cee6e001aebaafadcc8e",
    "kubernetes-helm ==4.2.0 h519d9b9_0": "3ffe57d53a8e727ac8c896efad0c2cd334bda2aa9d79332a0b63beccbbff693b",
    "kubernetes-node ==1.34.3 h6950dcc_0": "d1f62e267993e810823d9feecd9937b0295115d285a703e345630a9df4131c16",
    "kubernetes-server ==1.34.3 h6950dcc_0": "631a0431adb3dde7c9599b4dc0f8b8b2c53d2c7bb3b1dc558f66adef0024c907",
}

if __name__ == "__main__":
    conda_forge.main(BUILDS)
