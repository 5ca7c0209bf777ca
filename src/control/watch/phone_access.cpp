#include "control/watch/phone_access.h"

#include <fmt/format.h>

#include "control/watch/fleet_text.h"
#include "core/base/address.h"
#include "core/base/text.h"
#include "core/platform/host.h"
#include "net/http/new_login.h"

namespace tideline::watch {
namespace {

constexpr const char* kAllInterfaces = "0.0.0.0";

bool has_phone_login(const site::Texts& dashboard) { return value_of(dashboard, "login-file") == site::kPhoneLoginFile; }

bool is_on_network(const site::Texts& dashboard) {
  const auto address = parse_address(value_of(dashboard, "dashboard"));
  return address && !is_loopback(*address);
}

void describe_address(const std::string& folder, Address address, bool has_own_certificate, std::vector<std::string>& notes) {
  const bool is_everywhere = address.host == kAllInterfaces || address.host == "::";
  const bool is_generated = !has_own_certificate && !is_loopback(address);
  if (is_everywhere) address.host = split(host_name(), '.').front() + ".local";
  notes.push_back(fmt::format("on the phone, open {}://{}/{}", has_own_certificate || is_generated ? "https" : "http",
                              printable(to_string(address), 400),
                              is_everywhere ? ", or that port of this machine's IP address" : ""));
  if (!is_generated) return;
  notes.push_back(
      fmt::format("the browser will warn that it does not know the certificate, because the site has issued it itself. "
                  "Continue on a network that you trust, or first install {}/authority.pem on the phone "
                  "(docs/operate/service.md#on-a-phone)",
                  printable(site::path_in(folder, site::kAuthorityFolder), 400)));
  if (is_everywhere)
    notes.push_back(fmt::format("on this machine, http://127.0.0.1:{}/ opens without that warning", address.port));
}

}  // namespace

Status open_to_phone(site::FolderEdit& edit, const PhoneAccess& access, site::Texts& dashboard, std::vector<std::string>& notes) {
  const auto stored = parse_address(value_of(dashboard, "dashboard"));
  Address address = stored ? *stored : Address{.host = kAllInterfaces, .port = access.port};
  if (address.port == 0) address.port = access.port;
  if (!access.keeps_address && is_loopback(address)) address.host = kAllInterfaces;
  dashboard["dashboard"] = to_string(address);
  dashboard.try_emplace("dashboard-edit", "true");
  dashboard.try_emplace("login-file", site::kPhoneLoginFile);
  describe_address(edit.folder(), address, dashboard.contains("https-certificate"), notes);
  const std::string file = printable(site::path_in(edit.folder(), dashboard.at("login-file")), 400);
  const bool is_stored = site::has(edit.view(), site::kPhoneLoginFile);
  if (is_stored || !has_phone_login(dashboard)) notes.push_back("the login is in " + file);
  if (is_stored) return {};
  TIDELINE_TRY(const http::NewPassword password, http::new_password());
  if (has_phone_login(dashboard))
    notes.push_back(fmt::format("log in as owner, with the password {} (also in {})", password.text, file));
  return edit.write(site::kPhoneLoginFile, fmt::format("# Password: {}\nowner:{}\n", password.text, password.hash));
}

Result<bool> close_to_phone(site::FolderEdit& edit, site::Texts& dashboard) {
  const bool was_opened = has_phone_login(dashboard) || site::has(edit.view(), site::kPhoneLoginFile);
  if (!is_on_network(dashboard) && !was_opened) return false;
  if (const auto address = parse_address(value_of(dashboard, "dashboard")); is_on_network(dashboard))
    dashboard["dashboard"] = to_string(Address{.host = "127.0.0.1", .port = address->port});
  if (!was_opened) return true;
  if (has_phone_login(dashboard)) dashboard.erase("login-file");
  dashboard.erase("dashboard-edit");
  TIDELINE_CHECK_OK(edit.remove(site::kPhoneLoginFile));
  return true;
}

bool unset_dashboard_edit(const site::FolderEdit& edit, site::Texts& dashboard) {
  const bool was_set = dashboard.erase("dashboard-edit") > 0;
  // Without the key, `watch` allows edits.
  if (site::has(edit.view(), site::kPhoneLoginFile)) dashboard["dashboard-edit"] = "false";
  return was_set;
}

}  // namespace tideline::watch
