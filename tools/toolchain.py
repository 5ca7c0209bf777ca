#!/usr/bin/env python3
"""Installs a tool that the system lacks: toolchain.py FOLDER, whose name is gcc, cmake, python or node.

These are conda-forge's builds for amd64. GCC comes without a sysroot, and without libraries that would hide Debian's.
"""
import sys
from pathlib import Path

import conda_forge

PACKAGES = {
    "gcc": "binutils_impl_linux-64 gcc_impl_linux-64 gxx_impl_linux-64 ld_impl_linux-64 libgcc libgcc-devel_linux-64 libgomp "
           "libsanitizer libstdcxx libstdcxx-devel_linux-64",
    "cmake": "bzip2 c-ares cmake icu keyutils krb5 libcurl libedit libev libexpat libgcc liblzma libnghttp2 libpsl libssh2 "
             "libstdcxx libuv libzlib ncurses openssl rhash zstd",
    "python": "bzip2 ca-certificates libexpat libffi libgcc liblzma libmpdec libpython libsqlite libuuid libzlib ncurses "
              "openssl python readline tzdata zstd",
    "node": "c-ares ca-certificates icu libabseil libbrotlicommon libbrotlidec libbrotlienc libev libgcc libnghttp2 libsqlite "
            "libstdcxx libuv libzlib nodejs openssl zstd",
}
BUILDS = {
    "binutils_impl_linux-64 ==2.46.1 default_hfdba357_103": "98f9ddc6dc5d56a824b7eaea5bab6ad4bb47642288fc70d6b1b4024ac39d5595",
    "bzip2 ==1.0.8 hda65f42_10": "1a0d382c515ebf55f8ee1f38c8b81bc95af5c2acc42ad53b66bc5df932032f96",
    "c-ares ==1.34.8 hebe6cf0_2": "9c37cc233238adf366ea75b0e845662a5be07ceadf62e458183516369340274b",
    "ca-certificates ==2026.10.18 hbd8a1cb_0": "d65aa0c8990f34e1e86e6b505c8a149fea6cfbfcccef087a77c0bcb0b4fbe159",
    "cmake ==4.4.4 hff7ac6b_0": "1c04749bc4a45d5712ba81d7bf38204f6f3a53803b8c223571e7a0a1e1dbbebf",
    "gcc_impl_linux-64 ==16.2.0 h9891192_7": "14acaa661e4c4ef6c65606612b8b08f8f079c6a9e6da3ffcb77056685c675651",
    "gxx_impl_linux-64 ==16.2.0 h0d273dc_7": "f873532a86ce9073a7255dec909472c2a271a57db938f383b630a3caa0b47709",
    "icu ==78.3 py310h44b86e0_2": "9f07834f0c546ab14d885ce0366285f61f44e326c0edd1fc63b8294e113ae432",
    "keyutils ==1.6.3 h7cc23a3_1": "dd053c96dcb0dcfd59422aefea9d2fe937a190167f34fba7893ec1e10a7e8963",
    "krb5 ==1.22.2 hbc21106_2": "2a5c38c85e63df84c4e69ee71439841ce570d259ae3060627bb9a49a938d66f4",
    "ld_impl_linux-64 ==2.46.1 default_hbd61a6d_103": "901649b1edbe841fd4ee7e2d491a05184ed540eb01cdae506872f344babc1d28",
    "libabseil ==20260526.0 cxx17_h0dc7533_3": "24708450d80f4d542fc357c941909446e0b6caffb8baca478a0da1f74820e688",
    "libbrotlicommon ==1.2.1 h39a168f_0": "8eccfbfdb8ecba32eabfb6ee92f70e818e5f3a35a01c507f7b6bd56e00e4c617",
    "libbrotlidec ==1.2.1 ha411449_0": "4b4bda6f70ad511bdff95fdd958dca74b6e0534ae335ddcb1d8c6569774d2429",
    "libbrotlienc ==1.2.1 h018ffa1_0": "61974cf9bb07115ed6725dacf83d0d985443d78dd123cc4f2758856fda5376ec",
    "libcurl ==8.23.0 ha042cf0_0": "d2db14d80efb4f2e76e76561c633f1767f7543987f2bcb54a067a9d264d432ab",
    "libedit ==3.1.20260512 pl5321h373387f_0": "45301f14f4eb66da57cfaf2d265f3eeee73f8b07e99614ee3afc5b26eea91126",
    "libev ==4.33 h280c20c_3": "e4418f68d01a6307c4431b585c71b584f40189877364e542ee87deb777f5e85b",
    "libexpat ==2.8.5 hd2095e1_0": "6de73033a7c5f712c9c5a54124e4581e025691029835e5bceaf10a333a7e7bc0",
    "libffi ==3.7.0 h81df57d_1": "c8c7583ef063bc3c430f1d48298e5ad24f796a35c22ed5b14183325825a61106",
    "libgcc ==16.2.0 ha9f2e26_7": "e031634c3a928f9594eba868bc46ef5230d6571a364a0c63215b06c4563bfcea",
    "libgcc-devel_linux-64 ==16.2.0 he3ce08f_107": "f1e7465f6b53f89b325e441c30ad7b19407b051eca556b6d0386ec05513b8e76",
    "libgomp ==16.2.0 he0feb66_7": "92a0bb350c7be6a4eedcb4e111c60aefd176018e6b1c009a6e025dbe9bbcd758",
    "liblzma ==5.8.3 hb03c661_1": "9787df8c22a59c9a70d3e5a10db9ad663485e75e9ccc3f09bd092cb7b95e0dab",
    "libmpdec ==4.0.0 hb03c661_2": "46820b4a835e175940ae20bec00fdddaff804cda27a1408ab1b95e77a2196437",
    "libnghttp2 ==1.68.1 h74cf4be_1": "11a2f54a6f391e25738bce0023e6ef499600147bbcf21c1fa69d2e251b03cc6a",
    "libpsl ==0.23.1 hd9e3e90_1": "09e8effdc89bc5d021349318d32b85594f5b8d8e3ab8f90a85b81f8fe695a566",
    "libpython ==3.14.8 hd51c5da_102_cp314": "8af871319cee737bf75913c7b6b2c65a0cc09376a8992dd80b3251d82066fc63",
    "libsanitizer ==16.2.0 h3048135_7": "e383569c331239308a8663facb76208fc0e141131ff3d17c1c2e50f34716a5a9",
    "libsqlite ==3.54.1 h0737f62_100": "107ba2f9134b45a6fdaf8d2485f432e3a643fdfaf711a325d0c9139b580b3523",
    "libssh2 ==1.11.1 h6154650_1": "7e463000fa1cba3f3a6597b776f6ab301d425a96e3bc20d0d9d76a3b9f237aa3",
    "libstdcxx ==16.2.0 h934c35e_7": "fa7018298629fc429971fffd6ecba3d27a7b02e4e890d6a93ea01ffebe8cb745",
    "libstdcxx-devel_linux-64 ==16.2.0 h86e191b_107": "ebbad84bdebd8a9964020d74dcce0f211f1431878c66326f6115dcb59e4c3469",
    "libuuid ==2.42.4 hcfc3c73_0": "f34b8d1de9a2bf62476d8608057d9b8a918d97444236dc53a47128f2fae79041",
    "libuv ==1.52.1 h280c20c_1": "67761d0206f84140047a367eaf9befe03a7e157a29ee25aee0047b40801cc6b6",
    "libzlib ==1.3.2 h25fd6f3_3": "eb8a0db0aa570124f7d2a93d7c7f596e3390df5e047818d873baad32985fc736",
    "ncurses ==6.6 hdb14827_1": "5d46557214ed184381dafe835b7c94a474a1c3b307a08a250b1ea4779b44ffb3",
    "nodejs ==26.10.0 ha5cdc1e_0": "ea1ae98c7352198d6d6a4027f4a60d2b634e05d5fd6f0b97e72fc6c16712b2c7",
    "openssl ==3.6.5 h781a0a9_0": "9c1533f1cf784f0e250919c0c9762d0b0e6bc727a79290ffb7cea1ceca1d038c",
    "python ==3.14.8 hcd007b5_102_cp314": "32a39d6b85fd55d9949ea48d63887bef0dc61dca46d9844d4b409eb993460617",
    "readline ==8.3 hd6e31c0_1": "01b3fe073a66e321970d09e04b388708f8cbdca5cdfbfcb7c9eeb470ad10383d",
    "rhash ==1.4.6 hb03c661_2": "186a5b225077ad5f4656966da947d43307101950751ef4a239b455588756b4e1",
    "tzdata ==2026c h151e31d_0": "b928c30ddcb0e3f544c6eade8352737e6e610e263276b90232db6a578ef899d8",
    "zstd ==1.5.7 hb78ec9c_7": "47d682b9f6d6ec9eb1a6e6c3e75ea6273e899e78fb7fc59f81d39745009fbc60",
}

if __name__ == "__main__":
    names = PACKAGES.get(Path(sys.argv[-1]).name) or sys.exit(__doc__)
    conda_forge.main({build: digest for build, digest in BUILDS.items() if build.split()[0] in names.split()})
