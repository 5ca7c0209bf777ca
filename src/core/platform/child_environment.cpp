#include "core/platform/child_environment.h"

#include <algorithm>
#include <cctype>
#include <set>
#include <span>

#include <unistd.h>

#include "core/platform/stored_variables.h"

namespace tideline {
namespace {

// In these lists a final '*' stands for any end. An address may use one of the first, as in ${HOME}/clip.mp4.
constexpr std::string_view kSystemVariables[]{"HOME", "LANG",   "LANGUAGE", "LC_*",  "LOGNAME", "PATH",
                                              "PWD",  "TMPDIR", "TZ",       "TZDIR", "USER",    "XDG_*"};
// clang-format off
constexpr std::string_view kLibraryVariables[]{
    "TIDELINE_*",
    // The loader, the C library and the resolver.
    "LD_*", "GLIBC_TUNABLES", "MALLOC_*", "LOCPATH", "GCONV_PATH", "HOSTALIASES", "LOCALDOMAIN", "RES_OPTIONS",
    // TLS.
    "SSL_CERT_*", "OPENSSL_*", "GNUTLS_*",
    // Engines and numerical libraries.
    "ORT_*", "OV_*", "OMP_*", "GOMP_*", "KMP_*", "MKL_*", "OPENBLAS_*", "DNNL_*", "ONEDNN_*", "TBB_*", "ATEN_*", "TORCH_*",
    "PYTORCH_*",
    // Accelerators and video decoders.
    "CUDA_*", "CUDNN_*", "CUBLAS_*", "NVIDIA_*", "__NV_*", "__GL*", "HIP_*", "HSA_*", "ROCR_*", "AMD_*", "RADV_*", "INTEL_*",
    "NEO*", "OCL_*", "ZE_*", "VK_*", "MESA_*", "DRI_*", "GALLIUM_*", "LP_*", "LIBVA_*", "VDPAU_*", "DISPLAY", "XAUTHORITY",
    // Sound.
    "ALSA_*", "PULSE_*", "PIPEWIRE_*", "DBUS_SESSION_BUS_ADDRESS",
    // Sanitizers, coverage, emulators and simulated clocks.
    "ASAN_*", "LSAN_*", "TSAN_*", "UBSAN_*", "LLVM_PROFILE_FILE", "QEMU_*", "FAKETIME*", "DONT_FAKE_MONOTONIC"};
// clang-format on
constexpr std::string_view kHubVariables[]{"HF_ENDPOINT", "HF_HUB_*",  "http_proxy", "https_proxy", "HTTPS_PROXY",
                                           "all_proxy",   "ALL_PROXY", "no_proxy",   "NO_PROXY"};

bool is_listed(std::string_view name, std::span<const std::string_view> list) {
  return std::ranges::any_of(list, [&](std::string_view entry) {
    return entry.ends_with('*') ? name.starts_with(entry.substr(0, entry.size() - 1)) : name == entry;
  });
}

template <typename Predicate>
std::vector<std::string> inherited_variables(const Predicate& is_wanted) {
  std::vector<std::string> variables;
  for (char** entry = environ; entry != nullptr && *entry != nullptr; ++entry) {
    const std::string_view variable = *entry;
    const std::string name(variable.substr(0, variable.find('=')));
    if (is_listed(name, kSystemVariables) || (is_wanted(name) && !is_address_variable(name))) variables.emplace_back(variable);
  }
  return variables;
}

std::set<std::string> variables_named_by(std::string_view command) {
  std::set<std::string> names;
  for (std::size_t at = command.find('$'); at != std::string_view::npos; at = command.find('$', at + 1)) {
    std::string_view rest = command.substr(at + 1);
    if (rest.starts_with('{')) rest.remove_prefix(1);
    names.emplace(rest.begin(), std::ranges::find_if(rest, [](unsigned char c) { return std::isalnum(c) == 0 && c != '_'; }));
  }
  return names;
}

}  // namespace

std::vector<std::string> helper_environment() {
  return inherited_variables([](std::string_view name) { return is_listed(name, kLibraryVariables); });
}

std::vector<std::string> node_environment() {
  return inherited_variables(
      [](std::string_view name) { return is_listed(name, kLibraryVariables) || is_listed(name, kHubVariables); });
}

std::vector<std::string> command_environment(std::string_view command) {
  const std::set<std::string> named = variables_named_by(command);
  std::vector<std::string> variables = inherited_variables([&](const std::string& name) { return !named.contains(name); });
  for (const std::string& name : named)
    if (const auto value = variable_value(name); value && !is_listed(name, kSystemVariables))
      variables.push_back(name + "=" + *value);
  return variables;
}

}  // namespace tideline
