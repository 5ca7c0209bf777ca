// Any bytes as an inference request: the first line is its path, its Content-Encoding and its header length, the rest its body.
// Tensors match their shapes and stay within the memory bound; written as a binary response, they are read back unchanged; and
// written as JSON, they are valid JSON.
#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <string>

#include <nlohmann/json.hpp>

#include "core/tensor/strings.h"
#include "net/kserve/content_encoding.h"
#include "net/kserve/responses.h"
#include "net/kserve/route.h"

using namespace tideline;

namespace {

void check_responses(const std::vector<Tensor>& tensors) {
  std::vector<kserve::SelectedOutput> selected;
  for (std::size_t i = 0; i < tensors.size(); ++i) selected.push_back({i, false});
  if (selected.empty()) return;
  const nlohmann::ordered_json head{{"id", ""}};
  if (!nlohmann::json::accept(kserve::infer_response(head, tensors, selected).body)) std::abort();
  for (kserve::SelectedOutput& output : selected) output.is_binary = true;
  http::Response response = kserve::infer_response(head, tensors, selected);
  constexpr std::string_view kOutputs = R"("outputs")";
  response.body.replace(response.body.find(kOutputs), kOutputs.size(), R"( "inputs")");
  const auto again = kserve::parse_infer_request(response.body, response.headers.at(0).second);
  if (!again || again->inputs.size() != selected.size()) std::abort();
  for (std::size_t i = 0; i < selected.size(); ++i) {
    const Tensor& sent = tensors[selected[i].position];
    if (again->inputs[i].spec != sent.spec || !std::ranges::equal(again->inputs[i].data.span(), sent.data.span())) std::abort();
  }
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  constexpr Bytes kPlainBytesMax = 100'000;
  const std::string_view text(reinterpret_cast<const char*>(data), size);
  const std::size_t line = std::min(text.find('\n'), text.size());
  std::string_view header = text.substr(0, line), body = text.substr(std::min(line + 1, text.size()));
  (void)kserve::parse_route(header);
  (void)kserve::parse_index_request(body);
  const auto plain = kserve::decompress_body(header, body, kPlainBytesMax);
  if (plain) {
    if (plain->size() > kPlainBytesMax) std::abort();
    body = *plain;
    header = {};
  }
  const std::vector<TensorSpec> declared = {{"x", DType::kFloat32, {kUnknownDim, 2}}};
  auto request = header == "0" ? kserve::raw_infer_request(body, declared) : kserve::parse_infer_request(body, header);
  if (!request) {
    if (request.error().code != ErrorCode::kInvalidArgument) std::abort();
    return 0;
  }
  std::size_t bytes = 0;
  for (const Tensor& input : request->inputs) {
    bytes += input.data.size();
    if (!check_tensor_data(view(input))) std::abort();
    if (input.spec.dtype == DType::kString) (void)kserve::file_in(input, true);
  }
  if (bytes > 4 * body.size()) std::abort();
  check_responses(request->inputs);
  (void)kserve::select_outputs(*request, declared);
  (void)kserve::arrange_inputs(std::move(request->inputs), declared);
  return 0;
}
