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

}  // namespace

Status open_to_phone(site::FolderEdit& edit, const PhoneAccess& access, site::Texts& dashboard, std::vector<std::string>& notes) {
  const auto stored = parse_address(value_of(dashboard, "dashboard"));
  Address address = stored ? *stored : Address{.host = kAllInterfaces, .port = access.port};
  if (!access.keeps_address && is_loopback(address)) address.host = kAllInterfaces;
  dashboard["dashboard"] = to_string(address);
  dashboard.try_emplace("dashboard-edit", "true");
  dashboard.try_emplace("login-file", site::kPhoneLoginFile);
  const bool is_everywhere = address.host == kAllInterfaces;
  if (is_everywhere) address.host = split(host_name(), '.').front() + ".local";
  notes.push_back(fmt::format("on the phone, open {}://{}/{}", dashboard.contains("https-certificate") ? "https" : "http",
                              printable(to_string(address), 400),
                              is_everywhere ? ", or that port of this machine's IP address" : ""));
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

Status guard_phone_access(const site::FolderEdit& edit, site::Texts& dashboard) {
  if (!site::has(edit.view(), site::kPhoneLoginFile)) return {};
  // Without the key, `watch` allows edits.
  dashboard.try_emplace("dashboard-edit", "false");
  if (dashboard.contains("login-file") || !is_on_network(dashboard)) return {};
  return Error{ErrorCode::kInvalidArgument, "the dashboard would stay open without its login: --unset phone closes it"};
}

}  // namespace tideline::watch
