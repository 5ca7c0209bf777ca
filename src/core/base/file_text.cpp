#include "core/base/file_text.h"

#include <algorithm>
#include <array>

#include <fmt/format.h>

#include "core/base/characters.h"
#include "core/base/encoding.h"

namespace tideline {
namespace {

using namespace std::string_view_literals;

struct Content {
  std::size_t at;
  std::string_view magic;
  std::string_view what;
};

constexpr std::string_view kZip = "PK\x03\x04";
constexpr std::string_view kUnpack = "a compressed file: unpack it first";
constexpr std::string_view kPicture = "an image";

constexpr std::array<Content, 30> kContents{
    {{0, "version https://git-lfs.github.com/spec/", "a Git LFS pointer: run `git lfs pull`"},
     {0, "\x1f\x8b"sv, "a gzip file: unpack it with gunzip"},
     {0, "\x28\xb5\x2f\xfd"sv, kUnpack},
     {0, "\xfd\x37\x7a\x58\x5a\x00"sv, kUnpack},
     {0, "7z\xbc\xaf\x27\x1c"sv, kUnpack},
     {0, "Rar!\x1a"sv, kUnpack},
     {0, "BZh9"sv, kUnpack},
     {257, "ustar\0"sv, "a tar archive: unpack it first"},
     {257, "ustar  \0"sv, "a tar archive: unpack it first"},
     {0, "\x89PNG\r\n\x1a\n"sv, kPicture},
     {0, "\xff\xd8\xff"sv, kPicture},
     {0, "GIF8"sv, "a GIF image: save it as JPEG or PNG"},
     {8, "WEBPVP8"sv, "a WebP image: save it as JPEG or PNG"},
     {4, "ftypavif"sv, "an AVIF image: save it as JPEG or PNG"},
     {4, "ftyphei"sv, "a HEIC image: save it as JPEG or PNG"},
     {4, "ftypmif1"sv, "a HEIC image: save it as JPEG or PNG"},
     {4, "ftyp"sv, "a video"},
     {0, "%PDF-"sv, "a PDF file"},
     {0, "\x93NUMPY"sv, "a NumPy array"},
     {0, "\x89HDF\r\n\x1a\n"sv, "an HDF5 file, such as Keras saves: convert the model to ONNX"},
     {4, "TFL3"sv, "a TensorFlow Lite model: convert it to ONNX"},
     {0, "TLPM\x01\0"sv, "a public file without weights, which only `run --private` and `plan --private` take"},
     {0, "TLPM\x02\0"sv, "a public file without weights, which only `run --private` and `plan --private` take"},
     {0, "TLPW\x01\0"sv, "a weights file for `tideline node --private-models`"},
     {0, "GGUF"sv, "a GGUF model"},
     {0, "SQLite format 3"sv, "an SQLite database"},
     {4, "JXL \r\n\x87\n"sv, "a JPEG XL image: save it as JPEG or PNG"},
     {4, "jP  \r\n\x87\n"sv, "a JPEG 2000 image: save it as JPEG or PNG"},
     {0, "II*\0"sv, "a TIFF image: save it as JPEG or PNG"},
     {0, "MM\0*"sv, "a TIFF image: save it as JPEG or PNG"}}};

bool begins_with_markup(std::string_view bytes) {
  constexpr std::array<std::string_view, 2> kPages{"<!doctype html", "<html"};
  const std::size_t start = bytes.find_first_not_of(" \t\r\n");
  if (start == std::string_view::npos) return false;
  return std::any_of(kPages.begin(), kPages.end(),
                     [&](std::string_view page) { return lower_case(bytes.substr(start, page.size())) == page; });
}

// Zip archives are many things; the names of the files in them tell which.
std::string_view zip_content(std::string_view bytes) {
  constexpr std::size_t kNames = 4096;
  const std::string_view head = bytes.substr(0, kNames);
  if (head.find("data.pkl") != std::string_view::npos || head.find("/version") != std::string_view::npos)
    return "a PyTorch file: save the model with torch.onnx.export, or its weights as safetensors";
  if (head.find(".npy") != std::string_view::npos) return "an archive of arrays (.npz): save each array with numpy.save";
  if (head.find("[Content_Types].xml") != std::string_view::npos) return "a spreadsheet or document: save it as text";
  return "a zip archive: unpack it first";
}

}  // namespace

std::string_view known_content(std::string_view bytes) {
  if (bytes.starts_with(kZip)) return zip_content(bytes);
  for (const Content& content : kContents)
    if (bytes.size() > content.at && bytes.substr(content.at).starts_with(content.magic)) return content.what;
  // Text may begin with these letters too, but has no zero bytes after the size.
  if (bytes.size() > 10 && bytes.starts_with("BM") && bytes.substr(6, 4) == "\0\0\0\0"sv)
    return "a BMP image: save it as JPEG or PNG";
  if (begins_with_markup(bytes)) return "a web page: download the file itself, not the page that shows it";
  // A length of eight bytes, and a header in JSON.
  if (bytes.size() > 9 && bytes[8] == '{' && bytes.substr(3, 5) == "\0\0\0\0\0"sv) return "a file of weights (safetensors)";
  return "";
}

std::string mistaken_for(std::string_view bytes) {
  const std::string_view what = known_content(bytes);
  return what.empty() ? "" : fmt::format("; it is {}", what);
}

Result<std::string_view> text_of(std::string_view bytes, std::string_view name, std::string& storage) {
  if (const std::string_view what = known_content(bytes); !what.empty())
    return Error{ErrorCode::kInvalidArgument, fmt::format("{}: expected a text file, found {}", name, what)};
  constexpr std::string_view kMark = "\xef\xbb\xbf";
  if (const std::string_view marked = marked_encoding(bytes); marked.starts_with("UTF-16")) {
    TIDELINE_TRY(storage, to_utf8(bytes, std::string(marked)));
    bytes = storage;
  } else if (bytes.size() >= 2 && (bytes[0] == '\0') != (bytes[1] == '\0')) {
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("{}: expected UTF-8, found a zero byte, as in UTF-16 without its mark: save it as UTF-8", name)};
  }
  if (bytes.starts_with(kMark)) bytes.remove_prefix(kMark.size());
  if (bytes.find('\r') == std::string_view::npos) return bytes;
  std::string lines;
  lines.reserve(bytes.size());
  for (std::size_t i = 0; i < bytes.size(); ++i) {
    if (bytes[i] != '\r') lines += bytes[i];
    // Python's csv module writes "\r\r\n" on Windows.
    else if (!bytes.substr(i + 1).starts_with('\n') && !bytes.substr(i + 1).starts_with("\r\n"))
      lines += '\n';
  }
  storage = std::move(lines);
  return std::string_view(storage);
}

}  // namespace tideline
