#!/usr/bin/env python3
"""Installs the Python that Home Assistant needs, which is newer than Debian's: recent_python.py FOLDER.

These are conda-forge's builds for amd64, without the libraries for terminals and windows.
"""
import conda_forge

BUILDS = {
    "bzip2 ==1.0.8 hda65f42_10": "1a0d382c515ebf55f8ee1f38c8b81bc95af5c2acc42ad53b66bc5df932032f96",
    "libexpat ==2.8.5 hd2095e1_0": "6de73033a7c5f712c9c5a54124e4581e025691029835e5bceaf10a333a7e7bc0",
    "libffi ==3.7.0 h81df57d_1": "c8c7583ef063bc3c430f1d48298e5ad24f796a35c22ed5b14183325825a61106",
    "libgcc ==16.2.0 ha9f2e26_7": "e031634c3a928f9594eba868bc46ef5230d6571a364a0c63215b06c4563bfcea",
    "liblzma ==5.8.3 hb03c661_1": "9787df8c22a59c9a70d3e5a10db9ad663485e75e9ccc3f09bd092cb7b95e0dab",
    "libmpdec ==4.0.0 hb03c661_2": "46820b4a835e175940ae20bec00fdddaff804cda27a1408ab1b95e77a2196437",
    "libpython ==3.14.8 hd51c5da_102_cp314": "8af871319cee737bf75913c7b6b2c65a0cc09376a8992dd80b3251d82066fc63",
    "libsqlite ==3.54.1 h0737f62_100": "107ba2f9134b45a6fdaf8d2485f432e3a643fdfaf711a325d0c9139b580b3523",
    "libuuid ==2.42.4 hcfc3c73_0": "f34b8d1de9a2bf62476d8608057d9b8a918d97444236dc53a47128f2fae79041",
    "libzlib ==1.3.2 h25fd6f3_3": "eb8a0db0aa570124f7d2a93d7c7f596e3390df5e047818d873baad32985fc736",
    "openssl ==3.6.5 h781a0a9_0": "9c1533f1cf784f0e250919c0c9762d0b0e6bc727a79290ffb7cea1ceca1d038c",
    "python ==3.14.8 hcd007b5_102_cp314": "32a39d6b85fd55d9949ea48d63887bef0dc61dca46d9844d4b409eb993460617",
    "zstd ==1.5.7 hb78ec9c_7": "47d682b9f6d6ec9eb1a6e6c3e75ea6273e899e78fb7fc59f81d39745009fbc60",
}

if __name__ == "__main__":
    conda_forge.main(BUILDS)
