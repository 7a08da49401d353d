#include "tools/page.h"

#include "base/numbers.h"
#include "engine/version.h"

namespace holdfast::server {
namespace {

std::string RoffText(std::string_view text) {
  std::string out;
  for (const char c : text) {
    if (c == '\\') {
      out += "\\e";
    } else if (c == '"') {
      out += "\\(dq";
    } else if (c == '-') {
      out += "\\-";
    } else {
      out += c;
    }
  }
  return out;
}

// A dot or an apostrophe at the beginning would make it a request.
std::string RoffLine(std::string_view text) {
  const bool request = text.starts_with('.') || text.starts_with('\'');
  return (request ? "\\&" : "") + RoffText(text) + "\n";
}

// What stands between backticks is code in plain texts, too.
std::string MarkdownText(std::string_view text) {
  constexpr std::string_view kMarkup = "\\*_<>[~$";
  std::string out;
  bool is_code = false;
  for (const char c : text) {
    if (c == '`') is_code = !is_code;
    if (!is_code && kMarkup.find(c) != std::string_view::npos) out += '\\';
    out += c;
  }
  return out;
}

// The anchor that GitHub gives to a heading.
std::string AnchorOf(std::string_view heading) {
  std::string anchor;
  for (const char c : ToLower(heading)) {
    if (c == ' ' || c == '-') anchor += '-';
    if ((c >= 'a' && c <= 'z') || (c >= '0' && c <= '9')) anchor += c;
  }
  return anchor;
}

// "Default: 0. Unit: seconds."
std::string Sentences(const Facts& facts) {
  std::string out;
  for (const auto& [label, text] : facts) {
    if (!out.empty()) out += ' ';
    out += std::string(label) + ": " + text + (text.ends_with('.') ? "" : ".");
  }
  return out;
}

}  // namespace

RoffPage::RoffPage(std::string_view name, std::string_view about) {
  const size_t dot = name.rfind('.');
  const std::string title(name.substr(0, dot));
  out_ = ".TH \"" + ToUpper(title) + "\" " + std::string(name.substr(dot + 1)) +
         " \"\" \"Holdfast " + std::string(engine::kVersion) + "\"\n.nh\n.ad l\n";
  Section("Name");
  // Programs that collect these lines know this form only.
  out_ += RoffText(title) + " \\- " + RoffText(about) + "\n";
}

void RoffPage::Section(std::string_view heading) {
  out_ += ".SH \"" + RoffText(ToUpper(heading)) + "\"\n";
}

void RoffPage::Subsection(std::string_view heading) {
  out_ += ".SS \"" + RoffText(heading) + "\"\n";
}

void RoffPage::Paragraph(std::string_view text) { out_ += ".PP\n" + RoffLine(text); }

void RoffPage::Entry(std::string_view name, std::string_view arguments, std::string_view text,
                     const Facts& facts) {
  out_ += ".TP\n\\fB" + RoffText(name) + "\\fR";
  if (!arguments.empty()) out_ += " " + RoffText(arguments);
  out_ += "\n" + RoffLine(text);
  if (!facts.empty()) out_ += ".br\n" + RoffLine(Sentences(facts));
}

void RoffPage::Example(std::string_view text) {
  out_ += ".PP\n.RS 4\n.nf\n" + RoffLine(text) + ".fi\n.RE\n";
}

MarkdownPage::MarkdownPage(std::string_view title, std::string_view opening)
    : head_("<!-- Written by `make docs` from the tables in src. Don't edit it. -->\n\n# " +
            MarkdownText(title) + "\n\n" + std::string(opening) + "\n") {}

void MarkdownPage::Section(std::string_view heading) {
  contents_ += "- [" + MarkdownText(heading) + "](#" + AnchorOf(heading) + ")\n";
  sections_ += "\n## " + MarkdownText(heading) + "\n";
}

void MarkdownPage::Subsection(std::string_view heading) {
  sections_ += "\n### " + MarkdownText(heading) + "\n";
}

void MarkdownPage::Paragraph(std::string_view text) {
  (sections_.empty() ? head_ : sections_) += "\n" + MarkdownText(text) + "\n";
}

void MarkdownPage::Item(std::string_view term, std::string_view text) {
  sections_ += "\n- `" + std::string(term) + "`: " + MarkdownText(text) + "\n";
}

void MarkdownPage::Entry(std::string_view name, std::string_view arguments, std::string_view text,
                         const Facts& facts) {
  Subsection(name);
  if (!arguments.empty()) {
    sections_ += "\n`" + std::string(name) + " " + std::string(arguments) + "`\n";
  }
  Paragraph(text);
  sections_ += "\n";
  for (const auto& [label, value] : facts) {
    sections_ += "- " + MarkdownText(label) + ": " + MarkdownText(value) + "\n";
  }
}

std::string MarkdownPage::Take() { return head_ + "\n" + contents_ + sections_; }

}  // namespace holdfast::server
